// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
	"unicode/utf8"

	"github.com/volley-batch/volley/internal/job/batchscript"
	"github.com/volley-batch/volley/internal/job/batchstep"
	"github.com/volley-batch/volley/internal/job/sbatch"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

const (
	// maxInlineScriptBytes bounds a script that stands in the command of its job.
	maxInlineScriptBytes = 64 << 10
	// maxMultiNodeIndexes bounds an array with several nodes, which becomes a sweep that lists each index.
	maxMultiNodeIndexes = 10_000
)

// scriptPlace is the kind of machines for which a script is loaded.
type scriptPlace int

const (
	onOwnMachine scriptPlace = iota
	// onPool are hosts or rented machines, which have no partitions.
	onPool
	onCluster
	onRealSlurm
)

// scriptLoader turns a Script into the keys of an ordinary job.
type scriptLoader struct {
	o      Options
	script *Script
	// dir is the folder of the submit.
	dir        string
	directives batchscript.Script
	// options has the directives, the SBATCH_ variables and the command line.
	options batchscript.Options
	request batchscript.Request
	place   scriptPlace
	// worksInPlace says that the nodes are known to see dir.
	worksInPlace bool
	// queue is the partition, if the cluster has a queue of that name.
	queue string
}

// LoadScript makes the job that sbatch would make of o.Script in the current directory. The overrides of o win over
// the script's options.
func LoadScript(ctx context.Context, o Options) (*Loaded, error) {
	if o.Getenv == nil {
		o.Getenv = os.LookupEnv
	}
	s := &scriptLoader{o: o, script: o.Script}
	if err := s.readRequest(); err != nil {
		return nil, err
	}
	s.findPlace(ctx)
	if info, err := os.Stat(pathFrom(s.dir, s.request.Chdir)); s.worksInPlace && (err != nil || !info.IsDir()) {
		return nil, s.script.refuse("--chdir="+clip(s.request.Chdir, 200)+": no such directory", "")
	}
	file, err := s.decodeJob()
	if err != nil {
		return nil, err
	}
	if err := s.completeSpec(ctx, file); err != nil {
		return nil, err
	}
	s.o.singleCommand = true
	return file.load(ctx, filepath.Join(s.dir, "command line"), s.o)
}

func (s *scriptLoader) readRequest() (err error) {
	s.dir, err = os.Getwd()
	if err != nil {
		return fmt.Errorf("find the current directory: %w", err)
	}
	s.directives, err = batchscript.Read(s.script.Text)
	if err != nil {
		return s.script.refuse(err.Error(), "")
	}
	name := batchscript.Options{"--job-name": cmp.Or(s.script.Name, filepath.Base(s.script.Path))}
	s.options = batchscript.Merge(name, s.directives.Options, batchscript.FromEnvironment("sbatch", s.o.Getenv), s.script.Options)
	delete(s.options, "--wrap") // it is the text
	s.request, err = batchscript.NewRequest(s.options)
	if err != nil {
		return s.script.refuse(err.Error(), "")
	}
	for _, word := range slices.Concat([]string{s.script.Path}, s.script.Args, batchscript.FormatOptions(s.options)) {
		if !utf8.ValidString(word) {
			return s.script.refuse(fmt.Sprintf("%q is not UTF-8", clip(word, 100)), "pass it in a variable")
		}
	}
	return nil
}

func (s *scriptLoader) findPlace(ctx context.Context) {
	var pool *SlurmPool
	if s.o.FindSlurmPool != nil {
		pool = s.o.FindSlurmPool(ctx, "")
	}
	switch {
	case pool != nil:
		s.place = onRealSlurm
		s.worksInPlace = !pool.IsElsewhere
	case !s.o.Remote:
		s.place = onOwnMachine
		s.worksInPlace = true
	case s.o.StateDir != "":
		s.place = onPool
	default:
		s.place = onCluster
	}
	if partition := s.request.Partition; s.place == onCluster && partition != "" && s.o.ListQueues != nil {
		queues := s.o.ListQueues(ctx)
		for name := range strings.SplitSeq(partition, ",") {
			if slices.Contains(queues, name) {
				s.queue = cmp.Or(s.queue, name)
			}
		}
	}
}

// decodeJob checks the job as a job file would be checked.
func (s *scriptLoader) decodeJob() (*File, error) {
	src := &source{name: s.script.label(), typed: s.script.label()}
	text := func(value string) *node {
		return &node{kind: kindString, src: src, line: 1, col: 1, text: value}
	}
	command := &node{kind: kindList, src: src, line: 1, col: 1}
	for _, word := range s.describeCommand() {
		item := text(sharding.EscapeTemplate(word))
		item.isLiteral = true
		command.items = append(command.items, item)
	}
	root := &node{kind: kindMap, src: src, line: 1, col: 1, entries: []entry{{text("command"), command}}}
	settings, err := s.listSettings()
	if err != nil {
		return nil, s.script.refuse(err.Error(), "")
	}
	s.o.Set = slices.Clone(s.o.Set)
	s.o.PrependSettings(settings...)
	if ds := s.o.applyOverrides(root); ds != nil {
		return nil, &Error{sortDiagnostics(ds)}
	}
	if e := root.firstOf("image", "map", "run", "steps", "schedule"); e != nil {
		return nil, s.script.refuse("a batch script cannot have `"+e.key.text+"`", "write a job file with `command: [bash, SCRIPT]`")
	}
	return decodeFile(src.name, root)
}

// describeCommand returns the words by which the job is shown, and from which its files are found. Tasks run the
// script's text instead.
func (s *scriptLoader) describeCommand() []string {
	words := strings.Fields(strings.Join(batchscript.Interpreter(s.script.Text), " "))
	if len(words) == 0 {
		words = []string{"bash"}
	}
	path, _ := filepath.Rel(s.dir, pathFrom(s.dir, s.script.Path)) // both are absolute
	switch {
	case s.script.Path != "" && filepath.IsLocal(path):
		words = append(words, path)
	case s.script.Path != "" && s.worksInPlace:
		words = append(words, pathFrom(s.dir, s.script.Path))
	case len(s.script.Text) <= maxInlineScriptBytes:
		words = append(words, "-c", strings.ToValidUTF8(s.script.Text, "?"))
	}
	return append(words, s.script.Args...)
}

// listSettings returns the keys that stand for the request.
func (s *scriptLoader) listSettings() (settings []Setting, _ error) {
	r := s.request
	set := func(option, key, value string) {
		settings = append(settings, Setting{Typed: strings.TrimSuffix(option+"="+s.options[option], "="), Key: key, Value: value})
	}
	set("--job-name", "name", strconv.Quote(s.nameJob()))
	set("--export", "shellEnv", "false") // see packScriptVariables
	if s.worksInPlace {
		set("--chdir", "workdir", strconv.Quote(cmp.Or(r.Chdir, ".")))
	}
	isMultiNode := r.Nodes > 1 && (s.place == onPool || s.place == onCluster)
	if isMultiNode {
		set("--nodes", "multiNode", fmt.Sprintf(`{nodes: %d, groups: [{nodes: "1:", hostOnly: true}]}`, r.Nodes))
	}
	switch {
	case r.Array.Size > maxMultiNodeIndexes && isMultiNode:
		return nil, fmt.Errorf("--array=%s: an array with several nodes may have %d indexes", clip(r.Array.String(), 100), maxMultiNodeIndexes)
	case r.Array.Size > 0 && isMultiNode:
		set("--array", "sweep.params."+batchscript.ArrayIndexParameter, spellAsValues(r.Array))
		set("--array", "warnings."+finding.ParameterUnused.Name, "ignore") // the script reads a variable
	case r.Array.Size > 0:
		set("--array", "array", strconv.Quote(r.Array.String()))
	}
	if r.Array.AtOnce > 0 {
		set("--array", "concurrency", strconv.Itoa(r.Array.AtOnce))
	}
	if r.Time > 0 {
		set("--time", "timeout", fmt.Sprintf("%ds", int64(r.Time.Seconds())))
	}
	if r.Priority > 0 {
		set("--priority", "priority", strconv.Itoa(r.Priority))
	}
	if s.queue != "" {
		set("--partition", "queue", strconv.Quote(s.queue))
	}
	if s.place != onRealSlurm { // there they are those of the allocation
		for _, resource := range listResources(r, s.place) {
			set(resource.Typed, resource.Key, resource.Value)
		}
	}
	return settings, nil
}

// nameJob returns a name that a job may have. The ending of a file is dropped, but not that of a given name.
func (s *scriptLoader) nameJob() string {
	if s.request.Name == filepath.Base(s.script.Path) {
		return defaultName(s.request.Name)
	}
	return defaultName(strings.ReplaceAll(s.request.Name, "/", "-") + ".name")
}

// spellAsValues returns the indexes as the values of a sweep's parameter.
func spellAsValues(array batchscript.Array) string {
	values := make([]string, array.Size)
	for position := range array.Size {
		values[position] = strconv.FormatUint(sharding.IndexAt(array.Indexes, position), 10)
	}
	return "[" + strings.Join(values, ", ") + "]"
}

// completeSpec adds what no key of a job file says.
func (s *scriptLoader) completeSpec(ctx context.Context, file *File) error {
	spec := file.Spec
	report := file.doc.report
	host, _ := os.Hostname() // it is only shown
	umask := syscall.Umask(0o022)
	syscall.Umask(umask)
	spec.BatchScript = &volleyv1.BatchScript{
		Text: []byte(s.script.Text), Args: s.script.Args, Scheduler: s.directives.Scheduler,
		SubmitHost: host, FolderIdentity: batchstep.FolderIdentity(s.dir), StateDir: s.o.StateDir, Umask: new(uint32(umask)),
	}
	if s.script.Path != "" {
		spec.BatchScript.Path = pathFrom(s.dir, s.script.Path)
	}
	if sharding.IsMultiNodeSweep(spec) {
		spec.ArrayIndexes = s.request.Array.Indexes
	}
	spec.SlurmEnv = spec.GetMultiNode() == nil
	spec.Held = s.request.Hold
	if s.request.Begin != "" {
		begin, err := batchscript.ParseBegin(s.request.Begin, time.Now())
		if err != nil {
			return s.script.refuse(err.Error(), "")
		}
		spec.NotBefore = begin.UnixMilli()
	}
	for _, d := range s.request.Dependencies {
		spec.DependsOn = append(spec.DependsOn, &volleyv1.Dependency{JobId: spellTaskReference(d.GetJobId()), Type: d.GetType()})
	}
	// Nodes most likely share a folder that is on the network. On Slurm, passing files would take an allocation.
	mayWorkInCopy := spec.GetWorkdir() == "" && s.place != onRealSlurm && !batchstep.IsOnNetwork(spec.GetBatchScript().GetFolderIdentity())
	if mayWorkInCopy && startsAfterDependencies(spec) {
		spec.Deferred = cmp.Or(spec.Deferred, &volleyv1.Deferred{}) // until their files can be passed on
	}
	if s.place == onOwnMachine && spec.GetPlacement().GetPool() == "" && s.o.FindMachineSize != nil {
		if cut := cutToFit(spec, s.o.FindMachineSize(ctx, spec.GetResources())); cut != nil {
			report.warnings = append(report.warnings, cut)
		}
	}
	if s.place != onRealSlurm {
		s.options = batchscript.Merge(s.options, listGrantedOptions(s.request, s.place, spec.GetResources()))
	}
	secrets, err := packScriptVariables(ctx, s.o.environ, s.options, s.worksInPlace)
	if err != nil {
		return s.script.refuse(err.Error(), "")
	}
	s.o.scriptSecrets = secrets
	spec.BatchScript.Options = batchscript.FormatOptions(s.options)
	report.unheeded = s.listUnheeded()
	return nil
}

// startsAfterDependencies reports whether a job has dependencies, and no task starts before all of them have ended.
func startsAfterDependencies(spec *volleyv1.JobSpec) bool {
	mayOverlap := func(d *volleyv1.Dependency) bool {
		return pairsTasks(d) || d.GetType() == volleyv1.DependencyType_DEPENDENCY_TYPE_STARTED
	}
	return len(spec.GetDependsOn()) > 0 && !slices.ContainsFunc(spec.GetDependsOn(), mayOverlap)
}

// spellTaskReference turns 17_3, and the SLURM_JOB_ID of that task, into 17:3.
func spellTaskReference(id string) string {
	number, _ := strconv.ParseUint(id, 10, 64) // 0 is no task's
	if job, index, isOfTask := batchscript.SplitTaskJobID(number); isOfTask {
		return fmt.Sprintf("%d:%d", job, index)
	}
	return strings.Replace(id, "_", ":", 1)
}

// listUnheeded names what the script asks for and does not get.
func (s *scriptLoader) listUnheeded() []string {
	var names []string
	if s.place == onRealSlurm {
		names = sbatch.ListLost(s.options)
	} else {
		for _, name := range batchscript.ListOfSite(s.options) {
			if isQueue := name == "--partition" && s.queue != ""; !isQueue {
				names = append(names, strings.TrimSuffix(name+"="+s.options[name], "="))
			}
		}
		names = append(names, batchscript.ListWithoutEffect(s.options)...)
	}
	if s.place == onOwnMachine && s.request.GPUType != "" {
		names = append(names, "the type of GPU "+s.request.GPUType)
	}
	return append(names, s.directives.Untranslated...)
}
