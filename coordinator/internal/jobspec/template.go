// SPDX-License-Identifier: Apache-2.0

package jobspec

import (
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/coordinator/internal/points"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/internal/aws/awsid"
	"github.com/volley-batch/volley/internal/job/binding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// templateNames are the placeholders that a job's templates may use.
type templateNames struct {
	params []string
	// open is set if the data may define further parameters.
	open bool
	// isMap allows mapNames. shared is set if a task has many records, so that
	// the fields of a single record are undefined.
	isMap, shared bool
	// hasLateDay allows {day}, which is bound when the records are read.
	hasLateDay bool
}

// Placeholders other than parameters. Workers fill them in.
var (
	builtinNames = []string{"index", "attempt", "job", "size"}
	mapNames     = []string{"records", "first", "count"}
)

func templateNamesOf(spec *volleyv1.JobSpec, p *points.Points) templateNames {
	var n templateNames
	if sw := spec.GetSpace().GetSweep(); sw != nil {
		for _, prm := range sw.GetParams() {
			n.params = append(n.params, prm.GetName())
		}
		n.params = append(n.params, sw.GetTable().GetColumns()...)
	}
	m := spec.GetSpace().GetMap()
	if m == nil {
		return n
	}
	n.isMap = true
	n.shared = sharding.HasManyRecords(m.GetShard()) || m.GetServe()
	if d := m.GetData(); d != nil {
		// Templates name columns by their aliases. Columns that have none cannot be used.
		n.params, _ = sharding.ColumnAliases(d.GetColumns())
		n.open = d.GetOpenColumns()
		return n
	}
	if points.LacksRecords(spec) {
		n.open, n.hasLateDay = true, spec.GetDeferred().GetRecords().GetLate() != nil
		return n
	}
	list, closed := p.Manifest.Params()
	n.params, n.open = list, !closed
	return n
}

// checkPlaceholders rejects placeholders that no task could fill, and
// parameters whose variables would collide.
func checkPlaceholders(spec *volleyv1.JobSpec, p *points.Points) error {
	known := templateNamesOf(spec, p)
	upper := map[string]string{}
	for _, name := range known.params {
		u := strings.ToUpper(name)
		if other, ok := upper[u]; ok {
			return request.Invalid("the parameters %q and %q differ only in case: both would be VOLLEY_PARAM_%s; rename one of them", request.Clip(other), request.Clip(name), request.Clip(u))
		}
		upper[u] = name
	}
	if awsid.RunsAsOnAws(spec) {
		return nil // its braces stand for themselves
	}
	if sharding.HasFormats(spec) && !spec.GetHasFormats() {
		return request.Invalid("has_formats must be set, since a placeholder has a format")
	}
	if c := spec.GetCheckpoint(); c != nil {
		for _, word := range append([]string{c.GetResumeIf()}, c.GetResumeArgs()...) {
			if err := known.check("checkpoint.resume_args", word, sharding.ParseTemplate, false); err != nil {
				return err
			}
		}
	}
	if err := known.checkOutputs(spec); err != nil {
		return err
	}
	if err := known.checkProgram("", spec.GetCommand(), spec.GetRun(), spec.GetEnv()); err != nil {
		return err
	}
	for n, g := range spec.GetMultiNode().GetGroups() {
		if err := known.checkProgram(sharding.GroupField(n), g.GetCommand(), g.GetRun(), g.GetEnv()); err != nil {
			return err
		}
	}
	return nil
}

// checkProgram validates the templates of one program. field prefixes the field
// names in errors.
func (n templateNames) checkProgram(field string, command []string, run string, env []*volleyv1.EnvVar) error {
	for i, word := range command {
		if !strings.Contains(word, "{") {
			continue // most words: no name of a field is made for them
		}
		if err := n.check(field+"command["+strconv.Itoa(i)+"]", word, sharding.ParseTemplate, true); err != nil {
			return err
		}
	}
	if run != "" {
		// A shell line has places where a value cannot be quoted safely.
		if _, err := sharding.ParseRun(run); err != nil {
			return request.Invalid("%srun: %v", field, err)
		}
		if s, err := sharding.ScriptOf(run); err == nil && s.Shell { // otherwise braces are plain text
			if err := n.check(field+"run", run, sharding.ParseShellTemplate, false); err != nil {
				return err
			}
		}
	}
	for _, e := range env {
		if !strings.Contains(e.GetValue(), "{") {
			continue
		}
		if err := n.check(field+"env."+e.GetName(), e.GetValue(), sharding.ParseTemplate, false); err != nil {
			return err
		}
	}
	return nil
}

// checkOutputs validates the placeholders of outputs. points.New has checked the rest.
func (n templateNames) checkOutputs(spec *volleyv1.JobSpec) error {
	o := spec.GetOutputs()
	if o == nil {
		return nil
	}
	if len(spec.GetSpace().GetMap().GetManifest()) > 0 {
		return request.Invalid("outputs cannot be used with map.manifest")
	}
	n.shared = n.shared && !sharding.HasRecordOutputs(spec)
	for _, template := range append([]string{o.GetTo()}, o.GetFiles()...) {
		if err := n.check("outputs", template, sharding.ParseTemplate, false); err != nil {
			return err
		}
	}
	return nil
}

func (n templateNames) check(field, template string, parse func(string) (*sharding.Template, error), isCommandWord bool) error {
	t, err := parse(template)
	if err == nil {
		err = t.CheckWords(isCommandWord)
	}
	if err != nil {
		return request.Invalid("%s: %v", field, err)
	}
	for _, p := range sharding.Placeholders(template) {
		format, _ := sharding.ParseFormat(p.Format)
		if p.Kind != sharding.PlaceholderValue || p.Name == sharding.AllParams && format.MakesWords() && !n.isMap && len(n.params) > 0 {
			continue
		}
		if msg := n.whyUnusable(p.Name); msg != "" {
			return request.Invalid("%s uses {%s}, which %s", field, request.Clip(p.Name), msg)
		}
	}
	return nil
}

// whyUnusable says why templates cannot use a name; "" if they can.
func (n templateNames) whyUnusable(name string) string {
	switch {
	case slices.Contains(builtinNames, name), n.isMap && slices.Contains(mapNames, name), n.hasLateDay && name == binding.Day:
		return ""
	case slices.Contains(mapNames, name) && !slices.Contains(n.params, name):
		return "is for maps, and this job has no map"
	case slices.Contains(n.params, name) || n.open:
		if n.shared {
			return "is a field of one record, but a task gets many: let the program read the file {records}"
		}
		return ""
	default:
		return "is not a parameter of the job"
	}
}
