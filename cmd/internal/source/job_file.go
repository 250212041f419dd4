// SPDX-License-Identifier: Apache-2.0

package source

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/volley-batch/volley/internal/job/jobfile"
	"github.com/volley-batch/volley/internal/job/shellenv"
	"github.com/volley-batch/volley/internal/job/startrate"
	"github.com/volley-batch/volley/internal/job/wandb"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

const (
	// functionMain is the script with which the Python package runs a function.
	functionMain = ".volley-function/main.py"
	// exportedVariable keeps a Python function away from the folder that its script was in.
	exportedVariable = "FUNCTION_IS_EXPORTED"
)

// jobFileWriter makes the job file of one task. Keys appear in the order of the calls. A key that is on by default is
// also written if it was off.
type jobFileWriter struct {
	templateWriter
	task  *Task
	spec  *volleyv1.JobSpec
	point sharding.Point
	// parameters are those of the sweep, also those that the point lacks.
	parameters []parameter
	root       mapping
	// hasEnvironment says that the export has packages to build.
	hasEnvironment bool
	// ownFiles are further files that the job file needs, by their names in OwnDir.
	ownFiles map[string][]byte
	secrets  []string
	// secretValues are those of the variables that have become secrets.
	secretValues map[string]string
	warnings     []*volleyv1.Finding
}

func newJobFileWriter(t *Task) (*jobFileWriter, error) {
	point, err := t.findPoint()
	w := &jobFileWriter{task: t, spec: t.Spec, point: point, root: newMapping(), ownFiles: map[string][]byte{}}
	w.secretValues = map[string]string{}
	w.written = map[string]string{}
	w.fixed = map[string]string{"job": t.Job.GetId()}
	if t.Spec.GetSpace().GetMap() != nil {
		w.fixed["first"] = strconv.FormatUint(t.Index, 10)
	}
	if w.hasOtherPlace() {
		w.fixed["index"] = strconv.FormatUint(t.Index, 10)
		w.fixed["size"] = strconv.FormatUint(t.Job.GetSize(), 10)
	}
	w.parameters = listParameters(t.Spec.GetSpace().GetSweep())
	for _, p := range w.parameters {
		w.written[p.alias] = p.name
	}
	return w, err
}

// hasOtherPlace reports whether the task had another index or size than that of a job with one task. Ranks keep theirs.
func (w *jobFileWriter) hasOtherPlace() bool {
	return w.task.Job.GetSize() > 1 && w.spec.GetMultiNode() == nil && !w.hasShards()
}

// hasShards reports whether the task had other records too, so that its index is not that of the record.
func (w *jobFileWriter) hasShards() bool {
	m := w.spec.GetSpace().GetMap()
	return m.GetShard() != nil || m.GetServe()
}

func (w *jobFileWriter) addWarning(f *volleyv1.Finding) {
	w.warnings = append(w.warnings, f)
}

// placeVariables returns NAME=VALUE for those that say which task it is, if it may read them. A job file cannot set them.
func (w *jobFileWriter) placeVariables() []string {
	use := w.spec.GetPlaceUse()
	text := fmt.Sprint(w.spec.GetRun(), w.spec.GetCommand())
	namesVariable := strings.Contains(text, "_INDEX") || strings.Contains(text, "_SIZE")
	readsPlace := use.GetIndex() || use.GetSize() || namesVariable
	if isArray := w.spec.GetSpace().GetArray() > 0; !w.hasOtherPlace() || (!isArray && !readsPlace) {
		return nil
	}
	index := w.fixed["index"]
	size := w.fixed["size"]
	return []string{"VOLLEY_INDEX=" + index, "VOLLEY_SIZE=" + size, "AWS_BATCH_JOB_ARRAY_INDEX=" + index, "AWS_BATCH_JOB_ARRAY_SIZE=" + size}
}

func (w *jobFileWriter) addProgram() {
	run := w.spec.GetRun()
	command := w.spec.GetCommand()
	place := w.placeVariables()
	if agent := w.spec.GetSpace().GetSweep().GetWandb(); agent != nil {
		command = w.expandWandbMacros(agent)
	}
	if w.isFunction() && w.hasEnvironment {
		run = "# The arguments of a sweep are in $VOLLEY_PARAMS.\nexec python " + functionMain + "\n"
	}
	script, _ := sharding.ScriptOf(run) // the coordinator has checked it
	if run != "" || len(w.spec.GetMultiNode().GetGroups()) > 0 {
		w.root.setBool("errexit", false) // a stored script has `set -e` in its text if it ran so
	}
	switch {
	case run == "" && len(command) == 0: // the image's own
	case run == "" && place == nil:
		w.root.set("command", textsNode(command, w.rewriteTemplate))
	case run == "":
		w.root.set("command", textsNode(slices.Concat([]string{"env"}, place, command), w.rewriteTemplate))
	case place == nil:
		w.root.set("run", scriptNode(w.rewriteScript(run)))
	case script.Shell:
		w.root.set("run", scriptNode(insertAfterComments(w.rewriteScript(run), "export "+strings.Join(place, " ")+"\n")))
	default:
		text := w.rewriteScript(run)
		script, _ = sharding.ScriptOf(text)
		w.ownFiles["script"] = []byte(text)
		w.root.set("command", textsNode(slices.Concat([]string{"env"}, place, script.Interpreter, []string{OwnDir + "/script"}), keepText))
	}
}

// joinTexts returns the command, the variables and the point.
func (w *jobFileWriter) joinTexts() string {
	texts := append([]string{w.spec.GetRun(), w.point.String()}, w.spec.GetCommand()...)
	for _, v := range w.spec.GetEnv() {
		texts = append(texts, v.GetValue())
	}
	return strings.Join(texts, "\n")
}

func (w *jobFileWriter) isFunction() bool { return strings.Contains(w.spec.GetRun(), functionMain) }

// insertAfterComments keeps the lines for the interpreter and for Slurm at the top of a script.
func insertAfterComments(script, line string) string {
	at := 0
	for comment := range strings.Lines(script) {
		if !strings.HasPrefix(comment, "#") || !strings.HasSuffix(comment, "\n") {
			break
		}
		at += len(comment)
	}
	return script[:at] + line + script[at:]
}

// expandWandbMacros returns the words that the task had, and adds the files from which wandb.config is filled.
func (w *jobFileWriter) expandWandbMacros(agent *volleyv1.WandbAgent) (words []string) {
	config := wandb.NewConfig(agent, w.point)
	w.ownFiles["wandb-config.yaml"] = []byte(config.YAML())
	w.ownFiles["wandb-config.json"] = []byte(config.JSON())
	for _, word := range w.spec.GetCommand() {
		if !wandb.IsArgsMacro(word) {
			words = append(words, word)
			continue
		}
		for _, expanded := range config.ExpandMacros([]string{word}, OwnDir+"/wandb-config.json") {
			words = append(words, sharding.EscapeTemplate(expanded))
		}
	}
	return words
}

func (w *jobFileWriter) addVariables() {
	env := w.variablesNode(w.spec.GetEnv())
	if w.isFunction() && !slices.ContainsFunc(w.spec.GetEnv(), func(v *volleyv1.EnvVar) bool { return v.GetName() == exportedVariable }) {
		env.setText(exportedVariable, "1")
	}
	if w.spec.GetSpace().GetSweep().GetWandb() != nil {
		env.setText(wandb.ConfigVariable, OwnDir+"/wandb-config.yaml")
	}
	w.root.set("env", env.Node)
	for _, secret := range w.spec.GetSecrets() {
		if !strings.HasPrefix(secret.GetName(), "VOLLEY_") {
			w.secrets = append(w.secrets, secret.GetName())
		}
	}
	slices.Sort(w.secrets)
	w.secrets = slices.Compact(w.secrets)
	w.root.set("secrets", textsNode(w.secrets, keepText))
	if w.spec.GetAutoLoginEnv() {
		w.root.setText("loginEnv", "auto")
	} else {
		w.root.setBool("loginEnv", w.spec.GetLoginEnv())
	}
	if counted := shellenv.ListCounted(w.spec); len(counted) > 0 {
		w.root.set("shellEnv", textsNode(counted, keepText))
		w.addWarning(finding.ExportIncomplete.New("shellEnv", "the task had "+strings.Join(counted, ", ")+" from the shell, whose values are not written: export them again"))
	} else {
		w.root.setBool("shellEnv", shellenv.IsGivenTo(w.spec))
	}
}

// addWarningRules always writes a rule for all kinds, which keeps the defaults from adding to the job's rules.
func (w *jobFileWriter) addWarningRules() {
	rules := w.spec.GetWarningRules()
	warned := rules.GetWarn()
	if !slices.Contains(slices.Concat(rules.GetIgnore(), warned, rules.GetError()), finding.AllKinds) {
		warned = slices.Concat(warned, []string{finding.AllKinds})
	}
	node := newMapping()
	node.set(string(finding.Ignore), textsNode(rules.GetIgnore(), keepText))
	node.set(string(finding.Warn), textsNode(warned, keepText))
	node.set(string(finding.Fail), textsNode(rules.GetError(), keepText))
	w.root.set("warnings", node.Node)
}

// variablesNode leaves out the variables that look like secrets, and names them in w.secrets.
func (w *jobFileWriter) variablesNode(variables []*volleyv1.EnvVar) mapping {
	env := newMapping()
	for _, v := range variables {
		switch name := v.GetName(); {
		case shellenv.IsDigest(name):
		case strings.HasPrefix(name, "VOLLEY_"), strings.HasPrefix(name, "AWS_BATCH_"):
			if w.mayRead(name) {
				w.addWarning(finding.ExportIncomplete.New(name, fmt.Sprintf("the task had %s=%s, which a job file cannot set", name, v.GetValue())))
			}
		case movesToSecrets(name, v.GetValue()) && len(sharding.Placeholders(v.GetValue())) == 0:
			w.secrets = append(w.secrets, name)
			w.secretValues[name] = v.GetValue()
		default:
			env.set(name, textNode(w.rewriteTemplate(v.GetValue())))
		}
	}
	return env
}

// mayRead is false for the day of a flow that has no work by days.
func (w *jobFileWriter) mayRead(variable string) bool {
	return variable != sharding.DayVariable || w.spec.GetProvenance().GetDayCounts()
}

// parameter is one of a sweep, by its name in templates and in the job file.
type parameter struct{ alias, name string }

// listParameters returns them in the order of a point, which is that of {args}.
func listParameters(sweep *volleyv1.Sweep) (list []parameter) {
	if sweep == nil {
		return nil
	}
	written := map[string]string{}
	for _, p := range sweep.GetParams() {
		written[p.GetName()] = sharding.WrittenName(p)
	}
	for i, header := range sweep.GetTable().GetHeaders() {
		if jobfile.IsParameterName(header) || isSetInConfig(sweep, header) {
			written[sweep.GetTable().GetColumns()[i]] = header
		}
	}
	space, err := sharding.NewSpace(sweep)
	if err != nil {
		return nil // findPoint reports it
	}
	for _, alias := range space.Names() {
		list = append(list, parameter{alias, cmp.Or(written[alias], alias)})
	}
	return list
}

func isSetInConfig(sweep *volleyv1.Sweep, name string) bool {
	return slices.ContainsFunc(sweep.GetConfigFiles(), func(file *volleyv1.ConfigFile) bool { return slices.Contains(file.GetParams(), name) })
}

// addPoint writes the point as a grid, which unlike a list keeps null, and parameters that the point lacks.
func (w *jobFileWriter) addPoint() error {
	sweep := w.spec.GetSpace().GetSweep()
	if sweep == nil || sweep.GetWandb() != nil {
		return nil
	}
	params := newMapping()
	for _, p := range w.parameters {
		if len(sweep.GetConfigFiles()) > 0 && !isSetInConfig(sweep, p.name) && !jobfile.IsPassedToProgram(w.spec, p.alias) {
			continue // it only counts repetitions, and would now be taken for a misspelled key
		}
		value, ok := w.point.Get(p.alias)
		if !ok {
			absent := newLine()
			absent.set("values", listNode(plainNode("0")))
			absent.setText("when", "false")
			params.set(p.name, absent.Node)
			continue
		}
		node, err := w.valueNode(value)
		if err != nil {
			return fmt.Errorf("write the parameter %s: %w", p.name, err)
		}
		params.set(p.name, listNode(node))
	}
	var configs []string
	for _, file := range sweep.GetConfigFiles() {
		configs = append(configs, file.GetPath())
	}
	node := newMapping()
	node.set("config", textsNode(configs, keepText))
	node.set("params", params.Node)
	w.root.set("sweep", node.Node)
	return nil
}

func (w *jobFileWriter) valueNode(v sharding.Value) (*yaml.Node, error) {
	encoded := v.AppendJSON(nil)
	var text string
	switch {
	case encoded[0] == '"':
		err := json.Unmarshal(encoded, &text)
		return textNode(w.rewritePaths(text)), err
	case v.Kind() != sharding.KindString:
		return plainNode(v.String()), nil
	}
	var document yaml.Node
	if err := yaml.Unmarshal(encoded, &document); err != nil {
		return nil, err
	}
	return document.Content[0], nil
}

func (w *jobFileWriter) addStartRate() {
	if rate := w.spec.GetStartRate(); rate != nil {
		w.root.setText("rate", render.Rate(startrate.ToRate(rate)))
	}
}

func (w *jobFileWriter) addMetric() {
	m := w.spec.GetMetric()
	if m == nil {
		return
	}
	node := newLine()
	node.setText("name", m.GetName())
	node.setText("goal", strings.ToLower(render.Enum(m.GetGoal())))
	node.setText("pattern", m.GetPattern())
	node.setBool("printed", m.GetPrinted())
	switch m.GetScore() {
	case volleyv1.Score_SCORE_BEST:
		node.setText("score", "best")
	case volleyv1.Score_SCORE_MEAN:
		node.setText("score", fmt.Sprint("mean of last ", m.GetMeanOfLast()))
	case volleyv1.Score_SCORE_UNSPECIFIED:
	}
	w.root.set("metric", node.Node)
}

// addCheckpoint keeps what the program sees of it.
func (w *jobFileWriter) addCheckpoint() {
	c := w.spec.GetCheckpoint()
	if c == nil {
		return
	}
	node := newLine()
	node.setText("dir", c.GetDir())
	node.set("resumeArgs", textsNode(c.GetResumeArgs(), w.rewriteTemplate))
	node.setText("resumeIf", w.rewriteTemplate(c.GetResumeIf()))
	node.setNumber("every", float64(c.GetEveryMs())/1000, "s")
	node.setText("signal", c.GetSignal())
	node.setText("hook", w.rewritePaths(c.GetHook()))
	switch {
	case c.GetOwnRanks():
		node.setText("ranks", "own")
	case c.GetRank0Saves():
		node.setText("ranks", "rank0")
	}
	if c.GetWithoutOutputs() {
		node.set("outputs", plainNode("false"))
	}
	w.root.setEvenIfEmpty("checkpoint", node.Node)
	if c.GetFrom() != "" {
		w.addWarning(finding.ExportIncomplete.NewWithRemedy("checkpoint", fmt.Sprintf("the task began with a checkpoint of job %s, which is not written", c.GetFrom()),
			"`volley checkpoint --help` says how to fetch it"))
	}
}

func resourcesNode(r *volleyv1.Resources) *yaml.Node {
	node := newLine()
	node.setNumber("cpu", float64(r.GetCpuMilli())/1000, "")
	if r.GetAutoCpu() && r.GetCpuMilli() == 0 {
		node.setText("cpu", "auto")
	}
	if !r.GetMemoryFromQueue() {
		node.setNumber("memory", float64(r.GetMemoryBytes())/(1<<20), "MiB")
	}
	if !r.GetDiskFromQueue() {
		node.setNumber("disk", float64(r.GetDiskBytes())/(1<<20), "MiB")
	}
	gpu := newLine()
	gpu.setNumber("count", float64(r.GetGpu()), "")
	gpu.setNumber("share", float64(r.GetGpuRequest().GetShareMilli())/1000, "")
	gpu.setIfTrue("byNumber", r.GetGpuRequest().GetByNumber())
	node.set("gpu", gpu.Node)
	node.setIfTrue("exclusive", r.GetExclusive())
	return node.Node
}

func (w *jobFileWriter) addImage() {
	c := w.spec.GetContainer()
	if c == nil {
		return
	}
	node := newMapping()
	if image := c.GetImage(); image.GetRepository() != "" {
		node.setText("name", image.GetRepository()+"@"+image.GetDigest())
	} else {
		node.setText("name", image.GetName())
		w.addWarning(finding.ExportIncomplete.New(image.GetName(), fmt.Sprintf("the image %s comes from no registry, and is not written: its digest was %s", image.GetName(), image.GetDigest())))
	}
	node.set("entrypoint", textsNode(c.GetEntrypoint(), keepText))
	node.setText("user", c.GetUser())
	node.setText("directory", c.GetDirectory())
	mounts := listNode()
	for _, m := range c.GetMounts() {
		mount := newLine()
		mount.setText("source", w.rewritePaths(m.GetSource()))
		mount.setText("target", m.GetTarget())
		mount.setIfTrue("readOnly", m.GetReadOnly())
		mount.setNumber("size", float64(m.GetSizeBytes())/(1<<20), "MiB")
		mounts.Content = append(mounts.Content, mount.Node)
	}
	node.set("mounts", mounts)
	node.setNumber("sharedMemory", float64(c.GetSharedMemoryBytes())/(1<<20), "MiB")
	node.setIfTrue("readOnly", c.GetReadOnly())
	w.root.set("image", node.Node)
}

// addMultiNode lets the nodes share a worker, so that one machine can repeat the job.
func (w *jobFileWriter) addMultiNode() {
	m := w.spec.GetMultiNode()
	if m == nil {
		return
	}
	node := newMapping()
	node.setNumber("nodes", float64(cmp.Or(w.task.Job.GetNodes(), m.GetNodes())), "")
	node.setNumber("ranksPerNode", float64(m.GetRanksPerNode()), "")
	node.setNumber("main", float64(m.GetMainNode()), "")
	if m.GetEnd() == volleyv1.GangEnd_GANG_END_MAIN {
		node.setText("end", "main")
	}
	node.setIfTrue("slurm", m.GetSlurmEnv())
	node.setBool("shareFiles", m.GetShareFiles())
	node.setIfTrue("shareWorkers", true)
	groups := &yaml.Node{Kind: yaml.SequenceNode}
	for _, g := range m.GetGroups() {
		group := newMapping()
		group.setText("nodes", fmt.Sprint(g.GetFirst(), ":", g.GetFirst()+g.GetCount()-1))
		group.set("command", textsNode(g.GetCommand(), w.rewriteTemplate))
		group.setText("run", w.rewriteScript(g.GetRun()))
		group.set("env", w.variablesNode(g.GetEnv()).Node)
		group.set("resources", resourcesNode(g.GetResources()))
		group.setIfTrue("hostOnly", g.GetHostOnly())
		groups.Content = append(groups.Content, group.Node)
	}
	node.set("groups", groups)
	w.root.set("multiNode", node.Node)
}

// addFiles lists the entries of the export that tasks need, and its data. names are relative to where tasks start.
func (w *jobFileWriter) addFiles(names []string, data []Data) {
	checksums := newMapping()
	for _, d := range data {
		checksums.setText(d.Name, d.Checksum)
		if !path.IsAbs(d.Name) {
			names = append(names, d.Name)
		}
	}
	for name := range w.ownFiles {
		names = append(names, OwnDir+"/"+name)
	}
	w.root.set("inputs", textsNode(topEntries(names), keepText))
	w.root.set("checksums", checksums.Node)
	outputs := textsNode(w.spec.GetOutputs().GetFiles(), w.rewriteTemplate)
	if w.spec.GetKeepsWritten() || len(w.spec.GetOutputs().GetFiles()) == 0 {
		all := newMapping()
		all.set("files", outputs)
		all.setBool("written", w.spec.GetKeepsWritten())
		outputs = all.Node
	}
	w.root.set("outputs", outputs)
}

// topEntries returns the first element of each name after its leading "..". `inputs: [.]` would heed the project's
// .gitignore, and take what the user puts into the folder later.
func topEntries(names []string) (entries []string) {
	for _, name := range names {
		rest := trimParents(name)
		if first, _, _ := strings.Cut(rest, "/"); first != OwnDir {
			name = name[:len(name)-len(rest)] + first
		}
		entries = append(entries, name)
	}
	slices.Sort(entries)
	return slices.Compact(entries)
}

// encodeFile returns the job file, below a comment that says where it comes from.
func (w *jobFileWriter) encodeFile() ([]byte, error) {
	var b bytes.Buffer
	comment := func(format string, args ...any) {
		fmt.Fprintf(&b, "# %s\n", render.Clean(fmt.Sprintf(format, args...)))
	}
	comment("This is %s of %s, submitted %s. `volley run` in this folder repeats it.", w.task.Name, w.task.Job.GetName(), render.Time(w.task.Job.GetCreatedAt()))
	if p := w.spec.GetProvenance(); p.GetGitDirty() {
		comment("Its files are those of commit %s, with uncommitted changes.", p.GetGitCommit())
	} else if p.GetGitCommit() != "" {
		comment("Its files are those of commit %s.", p.GetGitCommit())
	}
	if w.task.Child != nil && w.task.Child.Metric != nil {
		comment("Its %s was %v.", w.spec.GetMetric().GetName(), w.task.Child.GetMetric())
	}
	encoder := yaml.NewEncoder(&b)
	encoder.SetIndent(2)
	err := cmp.Or(encoder.Encode(w.root.Node), encoder.Close())
	return b.Bytes(), err
}
