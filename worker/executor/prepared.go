// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/volley-batch/volley/internal/aws/awsid"
	"github.com/volley-batch/volley/internal/image/imagespec"
	"github.com/volley-batch/volley/internal/job/builtin"
	"github.com/volley-batch/volley/internal/job/envbuild"
	"github.com/volley-batch/volley/internal/job/outputpaths"
	"github.com/volley-batch/volley/internal/job/sbatch"
	"github.com/volley-batch/volley/internal/job/shellenv"
	"github.com/volley-batch/volley/internal/sys/hostcache"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
	"github.com/volley-batch/volley/worker/multinode"
	"github.com/volley-batch/volley/worker/runner"
	"github.com/volley-batch/volley/worker/script"
	"github.com/volley-batch/volley/worker/stage"
	"github.com/volley-batch/volley/worker/uvproject"
)

// Placeholders that templates have in addition to parameters.
const (
	nameIndex   = "index"
	nameAttempt = "attempt"
	nameJob     = "job"
	nameSize    = "size"
	nameRecords = "records"
	nameFirst   = "first"
	nameCount   = "count"
)

// defaultPath is the PATH of tasks if the worker has none.
const defaultPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// BaseEnv returns, as NAME=VALUE, the only variables of this process that a task gets without
// asking for them: credentials must not leak into tasks. PATH is always among them. VOLLEY_TASK_ENV names
// more, separated by spaces: those that the setup of a pool has exported.
func BaseEnv() []string {
	env := []string{"PATH=" + cmp.Or(os.Getenv("PATH"), defaultPath)}
	for name := range strings.FieldsSeq("HOME LANG LC_ALL TZ USER LOGNAME TMPDIR " + os.Getenv("VOLLEY_TASK_ENV")) {
		if value, ok := os.LookupEnv(name); ok {
			env = append(env, name+"="+value)
		}
	}
	if program, err := findNamedBinary(); err == nil {
		env = append(env, "VOLLEY_BINARY="+program)
	}
	return env
}

// findNamedBinary returns the program that VOLLEY_BINARY names for the Python package, by a path that holds in a task's directory too.
func findNamedBinary() (string, error) {
	name := os.Getenv("VOLLEY_BINARY")
	if name == "" {
		return "", exec.ErrNotFound
	}
	program, err := exec.LookPath(name)
	if err != nil {
		return "", err
	}
	return filepath.Abs(program)
}

// podEnv returns the variables of the worker's container, which are those of image and pod, with `volley` on the PATH.
func podEnv() []string {
	env := slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "VOLLEY_") })
	if os.Getenv("HOME") == "/" { // what runtimes give to a user whom the image does not know
		env = append(env, "HOME=/tmp")
	}
	name := cmp.Or(os.Getenv("USER"), os.Getenv("LOGNAME"), podUserName())
	env = append(env, "USER="+name, "LOGNAME="+cmp.Or(os.Getenv("LOGNAME"), name))
	if program, err := os.Executable(); err == nil {
		env = append(env, "PATH="+cmp.Or(os.Getenv("PATH"), defaultPath)+":"+filepath.Dir(program))
	}
	return env
}

// podUserName has a name also for a user whom the image does not know. Python's getpass fails without one.
// The name is only in variables, so a program that reads /etc/passwd alone, such as whoami, still finds none.
func podUserName() string {
	if known, err := user.LookupId(strconv.Itoa(os.Getuid())); err == nil {
		return known.Username
	}
	return "volley"
}

// Prepared is what the tasks of a job share, computed once. It is immutable, except for its atomic fields.
type Prepared struct {
	// startSubdir is where tasks start in their own directory; empty: at its top. The paths of inputs,
	// checkpointDir and project are relative to that top.
	startSubdir string
	podDir      string            // Container.directory, if the worker is in the image itself
	uv          *uvproject.Copies // nil: tasks share no environment of uv

	environment *envbuild.Environment // nil: tasks get no other Python than they name

	owner jobOwner
	given []string // see filesGivenToJob

	err       error // every task fails with it
	retryable bool  // preparing again may succeed

	words   []*sharding.Template // of `command`; nil for a `run` text
	shell   *sharding.Template   // of `run`
	script  script.Script        // how shell is started
	program string               // the resolved command; empty: it depends on the task

	// Of a job with an image.
	inImage    bool
	entrypoint []string
	// toolsDir has `volley` for ranks and for tasks in an image; empty: they have none.
	toolsDir string

	space   *sharding.Space // of a sweep
	records recordSet       // of a map

	outputs *outputpaths.Templates // nil: the job has none

	// Of a map with Map.data.
	data          dataSet
	dataBlobs     []*volleyv1.Input  // what data has in the store of inputs
	bundles       []*hostcache.Entry // the copies of large data that the job holds
	encodedData   []byte             // see encodeDataSet
	tracksRecords bool               // see sharding.TracksRecords
	// orderRefuted: a task has shown that the program does not write one row for each record.
	orderRefuted *atomic.Bool
	// reportsRows: a task has reported a row.
	reportsRows *atomic.Bool
	unfinished  *unfinishedFiles // nil: no file is set aside

	baseEnv   []string          // variables that are the same for all tasks
	env       []envTemplate     // variables with placeholders
	upstreams []string          // names of the variables that hold the URL of a limited upstream
	path      string            // PATH in baseEnv
	envPrefix map[string]string // from the name of a parameter to "VOLLEY_PARAM_X="

	// loginValues are the entries of baseEnv that come from a login, the worker's or an sbatch submitter's. No file may have them.
	loginValues []string
	// shellEnv has the variables of the submitter's shell: see openShellEnv.
	shellEnv []string

	awsJobID string // AWS_BATCH_JOB_ID, without the index of a task
	// wrapper is the command line that starts the task's program; nil: it is started directly.
	wrapper []string

	// sbatchEnv is nil unless tasks get what sbatch gives. If they were submitted elsewhere than on a login node,
	// their directory stands for the submitter's.
	sbatchEnv            []string
	isSubmittedElsewhere bool

	// batchProgram is this program for a job with a batch script, and batchEnv tells it of the job.
	batchProgram string
	batchEnv     []string

	gpusByNumber bool // see GpuRequest.by_number

	inputs           []*volleyv1.Input
	fetchedInputs    []*volleyv1.Input // those that the job holds in the store of inputs
	external         []string          // files and directories of the machine that tasks use in place
	files            []string          // path of the content of each input; empty: see stage.NewProjectWithBlobs
	checkpointDir    string            // left out of the project; empty: the job has no checkpoints
	project          *stage.Project    // of the inputs
	inputChecks      inputChecks
	writeRecords     bool // each task gets a file with its records
	readsRecordsFile bool // the program is expected to take its records from that file
	recordsName      string
	fusable          bool
	// bisectOnFailure: the coordinator would not retry some or all failures, so the worker bisects a
	// failed fused task itself.
	bisectOnFailure bool

	limits     runner.Limits
	maxOutput  int64 // bytes kept of each stream
	timeout    *JobTimeout
	grace      time.Duration
	stopSignal syscall.Signal
	// groups has one entry for each node group of a multi-node job.
	groups []*Prepared

	dropped []*volleyv1.NodeFact

	written *writtenHistory
}

type envTemplate struct {
	name  string
	value *sharding.Template
}

// IsRetryable reports whether the preparation failed for a reason that may go away.
func (p *Prepared) IsRetryable() bool { return p.retryable }

// HasFailed reports whether no task can start with it. p may be nil.
func (p *Prepared) HasFailed() bool { return p != nil && p.err != nil }

// WasStopped reports whether Job.StopBuild has ended the preparation. Tasks then need a new one.
func (p *Prepared) WasStopped() bool { return errors.Is(p.err, errBuildStopped) }

// IsFusable reports whether one process may run several indexes.
func (p *Prepared) IsFusable() bool { return p.fusable }

// FetchesObjects reports whether tasks get copies of the job's records, or of files that those name. p may be nil.
func (p *Prepared) FetchesObjects() bool { return p != nil && p.data.objects != nil }

// ExpectTasks has the objects of the job's next tasks fetched ahead, in place of those of the last call. It
// needs FetchesObjects, and may be called under the agent's lock.
func (p *Prepared) ExpectTasks(tasks []sharding.Run) {
	if p.data.HasUnits() { // their objects are known only once a task has opened them
		return
	}
	var records []sharding.Run
	for _, run := range tasks {
		more, _ := p.data.recordsOf(run.First, run.Count) // such a task fails when it starts
		records = append(records, more...)
	}
	p.data.objects.Expect(records)
}

// ClaimObjects sets t.Objects to the records that t has to do. It needs FetchesObjects, and may be called
// under the agent's lock.
func (p *Prepared) ClaimObjects(t *Task) {
	if p.data.HasUnits() { // see openTaskUnits
		return
	}
	var records []sharding.Run
	if layout := p.data.Layout(); t.Index < layout.Tasks() && t.Count <= layout.Tasks()-t.Index {
		var positions sharding.Set
		all := layout.Positions(t.Index, t.Count)
		positions.AddRange(all.First, all.Count)
		for _, done := range t.DoneRecords {
			positions.RemoveRange(all.First+done.First, done.Count)
		}
		for run := range positions.Ranges() {
			records = layout.AppendRecords(records, run)
		}
	}
	t.Objects = p.data.objects.Claim(records)
}

// RemoveUnclaimedObjects removes the objects that an earlier agent has fetched, except those of the adopted tasks
// for which ClaimObjects was called. It needs FetchesObjects, and may be called under the agent's lock.
func (p *Prepared) RemoveUnclaimedObjects() { p.data.objects.RemoveUnclaimed() }

// removeObjects removes the fetched objects of a job that has no tasks any more, and releases its bundles. p may be nil.
func (p *Prepared) removeObjects() error {
	if p != nil {
		for _, entry := range p.bundles {
			entry.Release()
		}
		defer p.data.web.Close()
	}
	if !p.FetchesObjects() {
		return nil
	}
	return p.data.objects.Close()
}

// For returns the preparation that applies to t: that of its node group, if it has one. p may be nil.
func (p *Prepared) For(t *Task) *Prepared {
	if p == nil || p.err != nil || t.MultiNode == nil || len(p.groups) == 0 {
		return p
	}
	if i := sharding.GroupIndex(t.Spec.GetMultiNode(), t.MultiNode.NodeOf(t.Index)); i >= 0 {
		return p.groups[i]
	}
	return p
}

func (p *Prepared) parseCommand(spec *volleyv1.JobSpec) error {
	if spec.GetRun() != "" {
		t, err := sharding.ParseRun(p.environment.RewriteCommand(spec.GetRun()))
		if err != nil {
			return fmt.Errorf("run: %w", err)
		}
		p.shell = t
		return nil
	}
	if len(spec.GetCommand()) == 0 {
		return errors.New("the job has neither a command nor a run line")
	}
	p.words = make([]*sharding.Template, 0, len(spec.GetCommand()))
	for i, w := range spec.GetCommand() {
		t, err := parseTemplate(spec, p.environment.RewriteCommand(w))
		if err != nil {
			return fmt.Errorf("command[%d]: %w", i, err)
		}
		p.words = append(p.words, t)
	}
	return nil
}

// parseSpace parses the sweep or manifest that maps an index to parameters.
func (p *Prepared) parseSpace(spec *volleyv1.JobSpec) (err error) {
	space := spec.GetSpace().GetKind()
	if point := spec.GetSweepPoint(); point != nil {
		space = &volleyv1.Space_Sweep{Sweep: point.GetSweep()}
	}
	switch kind := space.(type) {
	case *volleyv1.Space_Sweep:
		p.space, err = sharding.NewSpace(kind.Sweep)
		if err == nil {
			p.setParamNames(p.space.Names())
		}
	case *volleyv1.Space_Map:
		if kind.Map.GetData() != nil {
			return nil // see preparer.prepareData
		}
		m := manifestSet{dir: spec.GetSubmitDir(), rights: p.owner.rights}
		if m.manifest, err = sharding.ParseManifest(kind.Map.GetManifest()); err != nil {
			return err
		}
		m.shards, err = sharding.Split(m.manifest, kind.Map.GetShard())
		p.records = m
		if names, ok := m.manifest.Params(); ok {
			p.setParamNames(names)
		}
	}
	return err
}

func (p *Prepared) setParamNames(names []string) {
	p.envPrefix = make(map[string]string, len(names))
	for _, n := range names {
		p.envPrefix[n] = paramVariable(n)
	}
}

// workerEnv has the variables, as NAME=VALUE, that a worker gives to the tasks of many jobs.
type workerEnv struct {
	base           []string // see BaseEnv
	login          []string // see readOwnLogin
	useBaseOfJobs  bool
	inPod          bool
	assignsGPUs    bool // the worker knows its GPUs, and names them to tasks
	node, identity string
}

func newWorkerEnv(cfg *Config, identity string) *workerEnv {
	return &workerEnv{
		base: BaseEnv(), inPod: cfg.InPod, useBaseOfJobs: cfg.UseBaseEnvOfJobs, assignsGPUs: cfg.Devices.HasDevices(),
		node: "VOLLEY_NODE=" + cfg.Name, identity: workerVariable + "=" + identity, login: readOwnLogin(cfg, os.Environ()),
	}
}

// jobVariables is how many variables buildBaseEnv adds to a plain job's own.
const jobVariables = 11

// buildBaseEnv builds the variables that all tasks of the job have.
func (p *Prepared) buildBaseEnv(j *Job, spec *volleyv1.JobSpec, worker *workerEnv) error {
	p.gpusByNumber = spec.GetResources().GetGpuRequest().GetByNumber()
	base := worker.base
	if worker.assignsGPUs && spec.GetResources().GetGpu() > 0 { // a pool's setup has chosen the GPUs of the whole worker
		base = withoutGPUChoice(base, p.gpusByNumber)
	}
	if worker.useBaseOfJobs && len(spec.GetBaseEnv()) > 0 {
		base = spec.GetBaseEnv()
	}
	if c := spec.GetContainer(); worker.inPod {
		base, p.entrypoint, p.podDir = podEnv(), c.GetEntrypoint(), c.GetDirectory()
		if worker.assignsGPUs {
			base = withoutGPUChoice(base, p.gpusByNumber)
		}
	} else if c != nil {
		imageEnv := imagespec.Variant(c.GetImage(), runtime.GOOS+"/"+runtime.GOARCH).GetEnv()
		if worker.assignsGPUs {
			imageEnv = withoutGPUChoice(imageEnv, p.gpusByNumber)
		}
		base = slices.Concat([]string{"PATH=" + defaultPath}, imageEnv)
		p.inImage, p.entrypoint = true, c.GetEntrypoint()
	}
	login := loginVariablesFor(spec, worker, p.shellEnv)
	p.loginValues = selectLoginValues(slices.Concat(login, sbatch.SelectInherited(spec, p.sbatchEnv)), base)
	// Later entries win.
	p.baseEnv = appendEnvDefaults(make([]string, 0, len(base)+len(spec.GetEnv())+jobVariables), spec)
	p.baseEnv = append(p.baseEnv, login...)
	p.baseEnv = append(p.baseEnv, base...)
	p.baseEnv = append(p.baseEnv, p.sbatchEnv...)
	p.baseEnv = append(p.baseEnv, p.batchEnv...)
	p.baseEnv = append(p.baseEnv, multinode.BindingDefaults(spec)...)
	for _, v := range p.baseEnv {
		if path, ok := strings.CutPrefix(v, "PATH="); ok {
			p.path = path
		}
	}
	for i, e := range withSlurmVariables(spec, strings.TrimPrefix(worker.node, "VOLLEY_NODE="), p.sbatchEnv) {
		if shellenv.IsDigest(e.GetName()) {
			continue
		}
		if (strings.HasPrefix(e.GetName(), upstreamVariable) || e.GetName() == crawlVariable) && !slices.Contains(p.upstreams, e.GetName()) {
			p.upstreams = append(p.upstreams, e.GetName())
		}
		t, err := parseTemplate(spec, e.GetValue())
		if err != nil {
			return fmt.Errorf("env[%d] %s: %w", i, e.GetName(), err)
		}
		if len(t.Names()) > 0 {
			p.env = append(p.env, envTemplate{e.GetName(), t})
			continue
		}
		v, err := t.Execute(func(string) (string, bool) { return "", false })
		if err != nil {
			return fmt.Errorf("env[%d] %s: %w", i, e.GetName(), err)
		}
		p.baseEnv = append(p.baseEnv, e.GetName()+"="+v)
		if e.GetName() == "PATH" {
			p.path = v
		}
	}
	activation, path := p.environment.Variables(p.path)
	p.baseEnv, p.path = append(p.baseEnv, activation...), path
	p.awsJobID, p.baseEnv = multinode.AwsJobID(spec, j.ID), append(p.baseEnv, regionVariables(spec, p.baseEnv)...)
	size := strconv.FormatUint(j.Size, 10)
	p.baseEnv = append(p.baseEnv,
		"VOLLEY_JOB_ID="+j.ID,
		"VOLLEY_JOB_NAME="+spec.GetName(),
		"VOLLEY_SIZE="+size,
		worker.node,
		worker.identity,
		"AWS_BATCH_JQ_NAME="+cmp.Or(spec.GetQueue(), builtin.Queue),
		"AWS_EXECUTION_ENV=VOLLEY")
	if !p.inImage { // see Image.submitDir
		p.baseEnv = append(p.baseEnv, submitDirVariable+"="+spec.GetSubmitDir())
	}
	if j.isArray {
		p.baseEnv = append(p.baseEnv, "AWS_BATCH_JOB_ARRAY_SIZE="+size)
	}
	return nil
}

// planRecords decides whether tasks get a file of records, and whether one process
// may take several indexes.
func (p *Prepared) planRecords(spec *volleyv1.JobSpec) {
	if p.records == nil {
		return
	}
	shard := spec.GetSpace().GetMap().GetShard()
	p.writeRecords = shard.GetBy() != nil && !spec.GetSpace().GetMap().GetServe()
	p.readsRecordsFile = sharding.HasManyRecords(shard)
	p.recordsName = p.records.fileName()
	// A template that names a parameter or the index needs one process per record.
	p.fusable = shard.GetTargetMs() > 0 && spec.GetCheckpoint() == nil // a checkpoint directory belongs to one task
	for _, t := range p.templates() {
		for _, n := range t.Names() {
			switch n {
			case nameRecords:
				p.writeRecords, p.readsRecordsFile = true, true
			case nameFirst, nameCount, nameJob, nameSize, nameAttempt:
			default:
				p.fusable = false
			}
		}
	}
}

func (p *Prepared) templates() []*sharding.Template {
	ts := slices.Clone(p.words)
	if p.shell != nil {
		ts = append(ts, p.shell)
	}
	for _, e := range p.env {
		ts = append(ts, e.value)
	}
	return ts
}

// resolveProgram looks the program up once if it is the same for all tasks. After an error each task looks
// again: the program may exist by then, and otherwise each task reports why it could not start.
func (p *Prepared) resolveProgram(lookup *runner.Lookup, spec *volleyv1.JobSpec) {
	if p.batchProgram != "" {
		return // the step has an absolute path
	}
	if len(p.entrypoint) > 0 || p.inImage && p.shell == nil {
		return // the sandbox looks in the image
	}
	if p.shell != nil {
		p.program = p.script.Program()
		return
	}
	if len(p.words[0].Names()) > 0 {
		return
	}
	for _, e := range p.env {
		if e.name == "PATH" {
			return
		}
	}
	word, err := p.words[0].Execute(func(string) (string, bool) { return "", false })
	if err != nil {
		return
	}
	dir := cmp.Or(p.podDir, spec.GetWorkdir())
	if strings.ContainsRune(word, '/') && !filepath.IsAbs(word) && dir == "" {
		return // relative to each task's directory; usually an input
	}
	if found, err := lookup.LookPathFor(p.owner.rights, word, dir, p.path); err == nil {
		p.program = found
	}
}

// scripts returns the files that prepareScript created for the job and its groups.
func (p *Prepared) scripts() (list []*volleyv1.Input) {
	if p.script.File() != nil {
		list = append(list, p.script.File())
	}
	for _, g := range p.groups {
		list = append(list, g.scripts()...)
	}
	return list
}

// hasInput reports whether the project has something of that name where tasks start.
func (p *Prepared) hasInput(name string) bool {
	if p.startSubdir != "" {
		name = p.startSubdir + "/" + name
	}
	return p.project.Has(name)
}

// stagedFiles returns everything that the job holds in the store of inputs.
func (p *Prepared) stagedFiles() []*volleyv1.Input {
	return slices.Concat(p.fetchedInputs, p.scripts(), p.dataBlobs)
}

// HoldsFiles reports whether the job keeps files in the worker's cache. p may be nil.
func (p *Prepared) HoldsFiles() bool {
	return p != nil && p.err == nil && (len(p.inputs)+len(p.dataBlobs) > 0 || p.script.File() != nil || p.environment != nil)
}

func paramVariable(name string) string { return "VOLLEY_PARAM_" + strings.ToUpper(name) + "=" }

// batchStepBytes is the memory of a batch step, and of an srun for each CPU. They are in the task, but are not the script's.
const batchStepBytes = 32 << 20

// limitsOf returns the resource limits to enforce. CPU is limited only if the job asks for a number of CPUs.
func limitsOf(spec *volleyv1.JobSpec) runner.Limits {
	memory := spec.GetResources().GetMemoryBytes()
	if spec.GetBatchScript() != nil && memory > 0 {
		memory += batchStepBytes * (1 + spec.GetResources().GetCpuMilli()/1000)
	}
	return runner.Limits{CPUMilli: spec.GetResources().GetCpuMilli(), MemoryBytes: memory, SampleMemory: memory > 0 && limitsMemorySum(spec)}
}

// memorySumRule is the name in a job's warning rules by which it asks for limitsMemorySum. The loader makes it an error.
const memorySumRule = "memory-sum-above-limit"

// limitsMemorySum says whether a task is killed for the sum of its processes even on a node without cgroups. AWS Batch and
// Slurm do that. Other jobs may have succeeded there with a sum above their limit, so they must ask for it.
func limitsMemorySum(spec *volleyv1.JobSpec) bool {
	isError := finding.ActionFor(spec.GetWarningRules(), &volleyv1.Finding{Kind: memorySumRule}) == finding.Fail
	return isError || awsid.RunsAsOnAws(spec) || spec.GetBatchScript() != nil
}
