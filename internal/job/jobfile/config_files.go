// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/job/configfile"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

const (
	configKey = "sweep.config"
	// maxKeysInHint is how many keys of a file a message lists.
	maxKeysInHint = 8
)

// oneOrMany returns the items of a list, or else the node itself, unless that is nil.
func oneOrMany(n *node) []*node {
	if n == nil || n.kind == kindList {
		return listItems(n)
	}
	return []*node{n}
}

// configPaths returns the paths in sweep.config.
func configPaths(root *node) []*node { return oneOrMany(root.get("sweep").get("config")) }

// readConfigPaths only checks them. The spec gets them when the files have been read.
func readConfigPaths(d *decoder, n *node, path string, _ *volleyv1.Sweep) {
	items := oneOrMany(n)
	if len(items) == 0 || len(items) > configfile.MaxFiles {
		d.errorf(n, path, "such as config.yaml", "%s must name 1 to %d files", path, configfile.MaxFiles)
	}
	for _, item := range items {
		name, ok := d.text(item, path)
		if ok && filepath.IsAbs(name) {
			d.errorf(item, path, "write the path from the job file, and give the program a relative one too", "%s: tasks would read the original at the absolute path %s", path, clip(name, 200))
		}
	}
}

// mappingsOfParams returns the parts of a sweep whose keys are parameters. Some may be nil.
func mappingsOfParams(sweep *node) []*node {
	return slices.Concat([]*node{sweep.get("params")}, listItems(sweep.get("points")), oneOrMany(sweep.get("startWith")))
}

// configSource is a file in sweep.config.
type configSource struct {
	at   *node
	abs  string
	file *configfile.File
}

// configLoader decides which parameters of a sweep are set in which file.
type configLoader struct {
	inputs  *inputSet
	spec    *volleyv1.JobSpec
	root    *node
	sources []configSource
	// codeDigests has Input.code_digest by the path of a file.
	codeDigests map[string][]byte
}

// addConfigInputs reads the files in sweep.config, and makes them inputs that always count.
func addConfigInputs(inputs *inputSet, spec *volleyv1.JobSpec, root *node) *configLoader {
	c := &configLoader{inputs: inputs, spec: spec, root: root, codeDigests: map[string][]byte{}}
	for _, n := range configPaths(root) {
		switch {
		case inputs.inPlace:
			inputs.report.errorf(n, configKey, "remove `workdir`", "%s sets values in a task's own copy of the file, and with `workdir` it has none", configKey)
		case inputs.container.GetDirectory() != "":
			inputs.report.errorf(n, configKey, "let them start in their own directory", "%s sets values in a task's own copy of the file, and these tasks start in a directory of their image", configKey)
		default:
			c.addInput(n)
		}
	}
	inputs.why = ""
	inputs.declared = ""
	return c
}

func (c *configLoader) addInput(n *node) {
	inputs := c.inputs
	abs := filepath.Join(inputs.jobDir(), filepath.FromSlash(n.text))
	file, err := readConfigFile(abs)
	if err != nil {
		hint := ""
		if near := sharding.NearestFile(abs, false); near != "" && errors.Is(err, fs.ErrNotExist) {
			hint = fmt.Sprintf("did you mean %s?", replaceBase(n.text, near))
		}
		inputs.report.errorf(n, configKey, hint, "%s: %s: %s", configKey, clip(n.text, 200), errorReason(err))
		return
	}
	inputs.why = declaredPrefix + relOrAbs(inputs.jobDir(), abs)
	inputs.declared = abs
	inputs.hasConfigFiles = true
	inputs.extendTo(abs)
	inputs.addFile(abs, n, configKey, true)
	c.sources = append(c.sources, configSource{n, abs, file})
}

func readConfigFile(abs string) (*configfile.File, error) {
	info, err := os.Stat(abs)
	switch {
	case err != nil:
		return nil, err
	case !info.Mode().IsRegular():
		return nil, errors.New("it is not a regular file")
	case info.Size() > configfile.MaxBytes:
		return nil, configfile.ErrTooLarge
	}
	content, err := os.ReadFile(abs)
	if err != nil {
		return nil, err
	}
	return configfile.Parse(abs, content)
}

// completeSpec sets Sweep.config_files. It is called when the set of inputs is final.
func (c *configLoader) completeSpec() {
	if len(c.sources) == 0 || c.inputs.report.failed() {
		return
	}
	sweep := c.spec.GetSpace().GetSweep()
	params := sweepParamsOf(sweep)
	isSet := map[string]bool{}
	for _, source := range c.sources {
		config := &volleyv1.ConfigFile{Path: c.nameOfCopy(source)}
		for _, p := range params {
			if c.checkKey(source, p) {
				config.Params = append(config.Params, p.written)
				isSet[p.written] = true
			}
		}
		isSame := func(other *volleyv1.ConfigFile) bool { return other.GetPath() == config.GetPath() }
		switch {
		case len(config.Params) == 0:
			c.inputs.report.warn(source.at.location(), finding.ParameterUnused.NewWithRemedy(source.at.text,
				fmt.Sprintf("no parameter is set in %s", clip(source.at.text, 200)), "name a parameter after its key, as in optimizer.lr"))
		case !slices.ContainsFunc(sweep.ConfigFiles, isSame):
			sweep.ConfigFiles = append(sweep.ConfigFiles, config)
			c.describeOwnValues(source, config)
		}
	}
	for _, p := range params {
		if !isSet[p.written] && !IsPassedToProgram(c.spec, p.alias) {
			c.reportMissingKey(p)
		}
	}
}

// describeOwnValues records what lets trials outlive a change of the swept keys, or of the file's values for them.
func (c *configLoader) describeOwnValues(source configSource, config *volleyv1.ConfigFile) {
	p := c.spec.GetProvenance()
	if p == nil {
		return
	}
	for _, key := range config.GetParams() {
		isAbove := func(other string) bool { return strings.HasPrefix(key, other+".") }
		if text, ok := source.file.OwnValue(key); ok && !slices.ContainsFunc(config.GetParams(), isAbove) {
			p.ConfigValues = append(p.ConfigValues, &volleyv1.ConfigValue{Path: config.GetPath(), Key: key, Text: text})
		}
	}
	if p.GetByContent() && !mayLackParameters(c.spec.GetSpace().GetSweep()) {
		c.codeDigests[config.GetPath()] = source.file.DigestWithout(listSweptKeys(c.spec.GetSpace().GetSweep(), config))
	}
}

func listSweptKeys(sweep *volleyv1.Sweep, config *volleyv1.ConfigFile) (keys []configfile.SweptKey) {
	values := map[string][]sharding.Value{}
	for _, p := range slices.Concat(sweepParamsOf(sweep), sweepParamsOf(&volleyv1.Sweep{Table: sweep.GetStartPoints()})) {
		for _, v := range p.values {
			values[p.written] = append(values[p.written], sharding.ValueOf(v))
		}
	}
	// Of a range, only the whole numbers take the type that the file has. One stands for all.
	for _, p := range sweep.GetParams() {
		name := sharding.WrittenName(p)
		switch floats := p.GetFloatRange(); {
		case p.GetIntRange() != nil, p.GetRepeat() > 0:
			values[name] = append(values[name], sharding.IntValue(1))
		case floats != nil && math.Ceil(min(floats.GetMin(), floats.GetMax())) <= max(floats.GetMin(), floats.GetMax()):
			values[name] = append(values[name], sharding.FloatValue(1))
		}
	}
	for _, key := range config.GetParams() {
		keys = append(keys, configfile.SweptKey{Key: key, Values: values[key]})
	}
	return keys
}

// mayLackParameters reports whether some point may leave a key as the file has it.
func mayLackParameters(sweep *volleyv1.Sweep) bool {
	isConditional := func(p *volleyv1.Param) bool { return p.GetWhen() != "" }
	isAbsent := func(v *volleyv1.Value) bool { return v.GetKind() == nil }
	return slices.ContainsFunc(sharding.SweepAsWritten(sweep).GetParams(), isConditional) || slices.ContainsFunc(sweep.GetTable().GetCells(), isAbsent)
}

// setCodeDigests is called when the inputs have been read.
func (c *configLoader) setCodeDigests(list []*inputItem) {
	for _, it := range list {
		if digest := c.codeDigests[it.name]; digest != nil && it.input != nil {
			it.input.CodeDigest = digest
		}
	}
}

// nameOfCopy returns the input in which the values of a file are set. It reports a file that tasks would read in place.
func (c *configLoader) nameOfCopy(source configSource) string {
	it := c.inputs.items[source.abs]
	for it != nil && it.link != "" { // both names must lead to the values
		it = c.inputs.items[filepath.Join(filepath.Dir(it.abs), it.link)]
	}
	name := clip(source.at.text, 200)
	if it == nil || it.kind != plainFile {
		c.inputs.report.errorf(source.at, configKey, "move it into a folder of the project that is copied", "%s: tasks get no copy of %s: they share its folder, which is large or behind a link", configKey, name)
		return ""
	}
	for template := range sharding.Templates(c.spec) {
		if strings.Contains(*template, source.abs) {
			c.inputs.report.errorf(source.at, configKey, "give the program the relative path "+it.name, "%s: the job names %s by its absolute path, so tasks would read the original", configKey, name)
			break
		}
	}
	return it.name
}

// checkKey reports whether a file has the key of a parameter, and reports what is wrong with setting it.
func (c *configLoader) checkKey(source configSource, p sweepParam) bool {
	name := clip(source.at.text, 200)
	err := source.file.Check(p.written, p.values)
	switch {
	case errors.Is(err, configfile.ErrNoKey):
		return false
	case err != nil:
		c.inputs.report.errorf(c.nodeOf(p), configKey, "", "%s: %v", name, err)
	}
	if followers := source.file.Followers(p.written); len(followers) > 0 {
		c.inputs.report.warn(c.nodeOf(p).location(), finding.ParametersCoupled.NewWithRemedy(p.written,
			fmt.Sprintf("%s: setting %s also sets %s, through a YAML alias", name, p.written, joinKeys(followers)),
			"to keep such a key as it is, write its value in place of the alias"))
	}
	return true
}

func (c *configLoader) reportMissingKey(p sweepParam) {
	var names, near, neighbors []string
	for _, source := range c.sources {
		names = append(names, source.at.text)
		near = append(near, source.file.NearKeys(p.written)...)
		neighbors = append(neighbors, source.file.NeighborKeys(p.written)...)
	}
	hint := fmt.Sprintf("add the key, or write {%s} in command or env", p.written)
	switch {
	case len(near) > 0:
		hint = fmt.Sprintf("did you mean %s? Otherwise %s", joinKeys(near), hint)
	case p.isRepeat: // it need not be used
		return
	case len(neighbors) > 0:
		hint = fmt.Sprintf("there are %s; %s", joinKeys(neighbors), hint)
	}
	c.inputs.report.errorf(c.nodeOf(p), configKey, hint, "there is no key %s in %s", p.written, clip(strings.Join(names, " or "), 200))
}

// nodeOf returns where the job file names a parameter, or else sweep.config.
func (c *configLoader) nodeOf(p sweepParam) *node {
	sweep := c.root.get("sweep")
	for _, mapping := range mappingsOfParams(sweep) {
		if e := mapping.entry(p.written); e != nil {
			return e.key
		}
	}
	return sweep.get("config")
}

func joinKeys(keys []string) string {
	text := strings.Join(keys[:min(len(keys), maxKeysInHint)], ", ")
	if len(keys) > maxKeysInHint {
		text += fmt.Sprintf(" and %d more", len(keys)-maxKeysInHint)
	}
	return clip(text, 600)
}

// sweepParam is a parameter from any source of a sweep's points.
type sweepParam struct {
	alias, written string
	// values are the listed ones; a range has none.
	values   []*volleyv1.Value
	isRepeat bool
}

// sweepParamsOf returns the parameters of a sweep, sorted by their written names.
func sweepParamsOf(sweep *volleyv1.Sweep) (params []sweepParam) {
	for _, p := range sweep.GetParams() {
		params = append(params, sweepParam{p.GetName(), sharding.WrittenName(p), sharding.SpelledValues(sweep, p), p.GetRepeat() > 0})
	}
	table := sweep.GetTable()
	headers := slices.Clone(table.GetColumns())
	copy(headers, table.GetHeaders())
	for column, alias := range table.GetColumns() {
		p := sweepParam{alias: alias, written: headers[column]}
		for i := column; i < len(table.GetCells()); i += len(headers) {
			p.values = append(p.values, table.GetCells()[i])
		}
		params = append(params, p)
	}
	slices.SortFunc(params, func(a, b sweepParam) int { return strings.Compare(a.written, b.written) })
	return params
}

// IsPassedToProgram reports whether command, run or env name a parameter, by a placeholder or by its variable.
func IsPassedToProgram(spec *volleyv1.JobSpec, alias string) bool {
	namesVariable := func(text string) bool {
		return strings.Contains(text, "VOLLEY_PARAMS") || strings.Contains(text, "VOLLEY_PARAM_"+strings.ToUpper(alias))
	}
	isPlaceholder := func(p sharding.Placeholder) bool {
		return p.Kind == sharding.PlaceholderValue && (p.Name == alias || p.Name == sharding.AllParams)
	}
	for template := range sharding.Templates(spec) {
		if namesVariable(*template) || slices.ContainsFunc(sharding.Placeholders(*template), isPlaceholder) {
			return true
		}
	}
	return namesVariable(spec.GetRun()) // a script for another program than a shell is no template
}
