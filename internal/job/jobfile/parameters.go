// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/volley-batch/volley/internal/job/definition"
	"github.com/volley-batch/volley/internal/job/tags"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// readParameters leaves the defaults in the spec, until bindParameters has used them.
func readParameters(d *decoder, n *node, path string, s jobSpec) {
	const useSweep = "for one task per value, write `sweep: {params: {…}}`"
	if n.kind != kindMap {
		d.errorf(n, path, "write `name: default`; "+useSweep, "%s must be a mapping of names to values, not %s", path, n.describe())
		return
	}
	defaults := map[string]string{}
	for _, e := range n.entries {
		switch at := keyPath(path, e.key.text); {
		case e.key.text == "" || len(e.key.text) > maxName || strings.Contains(e.key.text, "="):
			d.errorf(e.key, at, "", "the name of a parameter must have 1 to %d bytes and no '='", maxName)
		case !e.val.isScalar():
			d.errorf(e.val, at, useSweep, "%s must be one value, not %s", at, e.val.describe())
		case e.val.kind != kindNull:
			defaults[e.key.text], _ = d.text(e.val, at)
		}
	}
	definition.SetOrigin(s, "", definition.List(defaults))
}

func readTags(d *decoder, n *node, path string, s jobSpec) {
	if n.kind != kindMap {
		d.errorf(n, path, "write `key: value`", "%s must be a mapping of keys to values, not %s", path, n.describe())
		return
	}
	for _, e := range n.entries {
		value, _ := d.text(e.val, keyPath(path, e.key.text))
		s.Tags = append(s.Tags, &volleyv1.Tag{Key: e.key.text, Value: value})
	}
	if err := tags.Check(s.GetTags()); err != nil {
		d.errorf(n, path, "", "%v", err)
	}
	s.Tags = tags.Sorted(s.GetTags())
}

// flagError is an error in the value of a flag.
func flagError(flag, value, message, hint string) *Error {
	return &Error{[]Diagnostic{newDiagnostic(flagLocation(flag, value), "", message, hint)}}
}

func flagLocation(flag, value string) *volleyv1.FilePosition {
	return newSource(flag, value).location(1, 1, utf8.RuneCountInString(value))
}

// parseAssignments reads the KEY=VALUE of a repeated flag. The last value of a key counts.
func parseAssignments(flag string, list []string) (map[string]string, error) {
	values := map[string]string{}
	for _, item := range list {
		key, value, ok := strings.Cut(item, "=")
		switch {
		case !utf8.ValidString(item):
			return nil, flagError(flag, strings.ToValidUTF8(item, "?"), "this is not UTF-8", "")
		case !ok || key == "":
			return nil, flagError(flag, item, "expected name=value", "")
		}
		values[key] = value
	}
	return values, nil
}

// addTags applies Options.Tags.
func addTags(spec *volleyv1.JobSpec, list []string) error {
	values, err := parseAssignments("--tag", list)
	if err != nil {
		return err
	}
	for _, t := range definition.List(values) {
		if spec.Tags, err = tags.Change(spec.GetTags(), []*volleyv1.Tag{{Key: t.GetKey(), Value: t.GetValue()}}, nil); err != nil {
			return flagError("--tag", t.GetKey()+"="+t.GetValue(), err.Error(), "")
		}
	}
	return nil
}

// bindParameters replaces Ref::name in the spec and in the document, so that the files that values name are
// found like any other. A file that has no `parameters` and gets none is left as it is: Ref::Util is Perl.
func bindParameters(f *File, o Options) error {
	given, err := parseAssignments("--param", o.Params)
	if err != nil {
		return err
	}
	spec, root := f.Spec, f.doc.root
	if root.entry("parameters") == nil && len(given) == 0 {
		if used := definition.Used(spec, nil); len(used) > 0 && !o.singleCommand && !o.Register {
			f.doc.report.warn(&volleyv1.FilePosition{File: f.Name}, finding.PlaceholderNotReplaced.NewWithRemedy(used[0],
				fmt.Sprintf("Ref::%s is passed on literally", used[0]), "if it is a parameter, add --param "+used[0]+"=VALUE"))
		}
		return nil
	}
	values := definition.Merge(spec.GetOrigin().GetParameters(), given)
	err = definition.CheckKnown(spec, spec.GetOrigin().GetParameters(), given)
	if err == nil && !o.Register {
		err = definition.CheckComplete(spec, values)
	}
	if err != nil {
		return &Error{[]Diagnostic{{File: f.Name, Message: err.Error()}}}
	}
	for name, value := range values {
		values[name] = f.doc.report.late.escape(value)
	}
	if err := definition.Bind(spec, values); err != nil {
		at := root.find(fieldPath.FindString(protoToKey.Replace(err.Error())))
		return &Error{[]Diagnostic{at.node.diag(at.path, err.Error(), "")}}
	}
	forResumeTemplates(root, spec.GetCheckpoint(), func(n *node, _ string, inSpec *string) { n.text = *inSpec })
	copyProgram(root, spec.GetCommand(), spec.GetRun(), spec.GetEnv())
	for i, n := range listItems(root.get("multiNode").get("groups")) {
		g := spec.GetMultiNode().GetGroups()[i]
		copyProgram(n, g.GetCommand(), g.GetRun(), g.GetEnv())
	}
	return nil
}

// copyProgram gives the nodes of a job or a node group the texts that its spec has now.
func copyProgram(n *node, command []string, run string, env []*volleyv1.EnvVar) {
	for i, word := range listItems(n.get("command")) {
		word.text = command[i]
	}
	if script := n.get("run"); script != nil {
		script.text = run
	}
	written := n.get("env").entriesByKey()
	for _, v := range env {
		if e := written[v.GetName()]; e != nil {
			e.val.text = v.GetValue()
		}
	}
}
