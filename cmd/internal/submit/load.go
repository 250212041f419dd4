// SPDX-License-Identifier: Apache-2.0

package submit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/data/tablefolder"
	"github.com/volley-batch/volley/internal/job/jobfile"
	"github.com/volley-batch/volley/internal/job/project"
	"github.com/volley-batch/volley/internal/job/provenance"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Options say where a job comes from, and how to submit it.
type Options struct {
	jobfile.Options
	// File is the job file, unless there is a Command or a Definition. "-" reads it from Input.
	File  string
	Input io.Reader
	// Command runs as typed, or replaces that of Definition. Empty but not nil, it is the image's own.
	Command    []string
	Definition *volleyv1.Definition
	// Reuse reuses earlier results, unless the job file forbids it. KeepDone does so in any case, and even if the
	// program has changed. Accept declares for good that the changes do not matter.
	Reuse, KeepDone, Accept bool
	// LeavesReuseToFile lets `submit.reuse` of a job file set Reuse, in a .volley.
	LeavesReuseToFile bool
	// FreshAnswers has requests sent although a limit has kept their answers.
	FreshAnswers bool
	// Stored says that a schedule will submit the job. Otherwise a file with `schedule` runs once, for Day.
	Stored bool
	// Pool replaces placement.pool, also in each step. It goes with Remote.
	Pool string
	// Target is that pool, if --on has named it. Load may change the options and the name of a new one.
	Target *volleyv1.Pool
	// Steps chooses among the steps of a flow.
	Steps client.StepChoice
	// Run is the run of a schedule that File is meant for, or nil.
	Run *ContinuedRun
	// AskCoordinator calls ask with a client, or returns ifNone if there is no coordinator yet. Default: there is none.
	AskCoordinator func(ctx context.Context, ifNone error, ask func(*client.Client) error) error
	// Key is the idempotency key. Default: a new one for each submit.
	Key string
	// Caller is set for a Python script, and CallerFindings are what its package has found about the job.
	Caller         volleyv1.JobCaller
	CallerFindings []*volleyv1.Finding
}

// UseScript makes a batch script the source. Like a line, it runs every time and is named after its script.
func (o *Options) UseScript(script *jobfile.Script) {
	o.Script = script
	o.Command = slices.Concat([]string{script.Path}, script.Args)
	o.Line = &jobfile.Line{Program: script.Path}
}

// Job is a loaded job on its way to a coordinator.
type Job struct {
	*jobfile.Loaded
	// Response is nil until the job is submitted.
	Response *volleyv1.SubmitJobResponse
	// Findings are what was found so far in the job and its steps, after their rules.
	Findings []*volleyv1.Finding
	// ChosenPoints are lines that name the job whose best points Prepare has taken, and those points; or the job that it waits for.
	ChosenPoints []string
	// RunOnceNote says that the job's schedule is not created; empty for other jobs.
	RunOnceNote string
	// AssumedPlan is set if PlanSubmit has deferred the job for a probe: it holds if the nodes are as they were.
	AssumedPlan *volleyv1.PlanJobResponse
	options     Options
	submission  client.Submission
	// loadedAt is when Load began.
	loadedAt time.Time
	// hasJoined says that another job has written to this one's table since Prepare.
	hasJoined bool
	// hasRowsOfOtherRecords says that its table has rows which are of none of its records.
	hasRowsOfOtherRecords bool
	// dropsRegardlessOfKey says that it takes some rows out of its table whatever records they are of.
	dropsRegardlessOfKey bool
	// keptRows is tablefolder.Opened.KeptRows.
	keptRows uint64
	// plannedUnits are those with which it is submitted. ranges is tablefolder.Opened.Ranges.
	plannedUnits []*volleyv1.Unit
	ranges       *tablefolder.RangeMatcher
	// tableRuns serves the tables of the job and its steps.
	tableRuns tablefolder.RunCache
	// mayNeedProbe says that it runs on other machines, and so did an earlier job that it is compared with.
	mayNeedProbe bool
	// isAllReused says that PlanSubmit has found no task to run.
	isAllReused bool
}

// Reuses reports whether results of earlier jobs count for this one.
func (j *Job) Reuses() bool { return j.submission.Reuse }

// RunAllTasks makes the job take no earlier result, whatever its options say.
func (j *Job) RunAllTasks() {
	j.submission.Reuse = false
	j.submission.KeepDone = false
}

// NoteTableChanged makes PlanSubmit read the job's table again, as after a job that it has joined.
func (j *Job) NoteTableChanged() { j.hasJoined = true }

// withSteps returns the job and, if it is a flow, its steps.
func (j *Job) withSteps() []*jobfile.Loaded { return append([]*jobfile.Loaded{j.Loaded}, j.Steps...) }

// AddWarnings adds to Findings, and stores the list with the job. It skips those that are nil.
func (j *Job) AddWarnings(list ...*volleyv1.Finding) { j.AddWarningsOf(j.Loaded, list...) }

// AddUnstoredWarnings is AddWarnings for what is true of this command, and not of the job or of its later runs.
func (j *Job) AddUnstoredWarnings(list ...*volleyv1.Finding) {
	j.addUnstoredWarningsOf(j.Loaded, list...)
}

// AddWarningsOf is AddWarnings for the job or one of its steps.
func (j *Job) AddWarningsOf(part *jobfile.Loaded, list ...*volleyv1.Finding) {
	if j.options.Caller == volleyv1.JobCaller_JOB_CALLER_PYTHON_FUNCTION { // its user has never seen the job file
		list = finding.WithoutPositions(list)
	}
	finding.AddToSpec(part.Spec, list...)
	j.addUnstoredWarningsOf(part, list...)
}

func (j *Job) addUnstoredWarningsOf(part *jobfile.Loaded, list ...*volleyv1.Finding) {
	for _, f := range finding.ApplyRules(part.Spec.GetWarningRules(), list) {
		if i := slices.Index(j.Steps, part); i >= 0 {
			f = proto.CloneOf(f)
			f.Step = j.Spec.GetFlow().GetSteps()[i].GetName()
		}
		j.Findings = append(j.Findings, f)
	}
}

// addWarningsOfLoad takes those of the job file, and those that a definition was registered with.
func (j *Job) addWarningsOfLoad() {
	isCopyFromStep := func(f *volleyv1.Finding) bool { return f.GetStep() != "" }
	for _, part := range j.withSteps() {
		j.addUnstoredWarningsOf(part, part.Spec.GetFindings()...)
		j.AddWarningsOf(part, slices.DeleteFunc(slices.Clone(part.Warnings), isCopyFromStep)...)
	}
	j.AddWarnings(j.options.CallerFindings...)
	if run := j.options.Run; run != nil {
		j.AddWarnings(run.warnings...)
	}
}

// HasErrorRules reports whether a finding could refuse the job.
func (j *Job) HasErrorRules() bool {
	return slices.ContainsFunc(j.withSteps(), func(part *jobfile.Loaded) bool { return len(part.Spec.GetWarningRules().GetError()) > 0 })
}

// copyForCheck returns a dry run of the job, whose specs can be changed. It must not be closed.
func (j *Job) copyForCheck() *Job {
	c := &Job{Loaded: new(*j.Loaded), options: j.options, submission: j.submission}
	c.options.DryRun = true
	c.Spec = proto.CloneOf(j.Spec)
	c.submission.Blobs = slices.Clone(j.submission.Blobs)
	c.Steps = nil
	for i, step := range j.Steps {
		c.Steps = append(c.Steps, new(*step))
		c.Steps[i].Spec = c.Spec.GetFlow().GetSteps()[i].GetSpec()
	}
	return c
}

// PlaceInPool sets the pool of the job, or of each of its steps.
func (j *Job) PlaceInPool(name string) {
	for _, part := range j.withSteps() {
		if part.Spec.GetFlow() == nil {
			part.Spec.Placement = cmp.Or(part.Spec.Placement, &volleyv1.Placement{})
			part.Spec.Placement.Pool = name
		}
	}
}

// Target is that of the job's Options.
func (j *Job) Target() *volleyv1.Pool { return j.options.Target }

// SpecsWithEnvironment returns those of the job and its steps for which a node may have to build an environment.
func (j *Job) SpecsWithEnvironment() (specs []*volleyv1.JobSpec) {
	for _, part := range j.withSteps() {
		if part.Spec.GetEnvironment() != nil {
			specs = append(specs, part.Spec)
		}
	}
	return specs
}

// listFiles makes the files of the job's inputs part of its submission.
func (j *Job) listFiles() {
	j.submission.Files = nil
	for _, part := range j.withSteps() {
		for _, in := range part.Inputs {
			j.submission.Files = append(j.submission.Files, in.Path)
		}
	}
	for _, part := range j.withSteps() {
		j.submission.Files = append(j.submission.Files, part.EnvironmentFiles...)
	}
}

// listBlobs makes the blobs of the job's records part of its submission.
func (j *Job) listBlobs() {
	j.submission.Blobs = nil
	for _, part := range j.withSteps() {
		for _, b := range part.Data.Blobs() {
			j.submission.Blobs = append(j.submission.Blobs, client.Blob(b))
		}
	}
}

// withSourcePosition adds the position in the job file to a coordinator's error about one of its fields.
func (j *Job) withSourcePosition(err error) error {
	if e, ok := errors.AsType[*client.Error](err); ok && (e.Kind == client.Invalid || e.Kind == client.NotFound) {
		if at, ok := j.Locate(e.Msg, ""); ok {
			return at
		}
	}
	return err
}

// Loader loads jobs, and asks git only once about each repository. The zero value is ready.
type Loader struct {
	// SharesReads says that job files which follow each other in one folder share what is read from the disk, as the
	// steps of a flow do. It is for jobs that are submitted together: later changes to the folder would be missed.
	SharesReads bool

	projects provenance.Projects
	// cache has what was read for the job files in cachedFolder.
	cache        project.Cache
	cachedFolder string
	// sweeps has with SharesReads the last sweep of each name that was loaded, and that will be submitted first.
	sweeps map[string]*volleyv1.JobSpec
}

// cacheFor returns the cache for a job file, or nil if it shares none.
func (l *Loader) cacheFor(file string) project.Cache {
	if folder := filepath.Dir(file); l.SharesReads && folder != l.cachedFolder {
		l.cache, l.cachedFolder = project.Cache{}, folder
	}
	return l.cache
}

// nameJobFile returns Provenance.job_file. The file of a Python function is not its user's, and a pipe cannot be read again.
func nameJobFile(o Options) string {
	if o.Command != nil || o.File == "-" || o.Caller == volleyv1.JobCaller_JOB_CALLER_PYTHON_FUNCTION {
		return ""
	}
	if info, err := os.Stat(o.File); err != nil || !info.Mode().IsRegular() {
		return ""
	}
	return strings.ToValidUTF8(filepath.Base(o.File), "?")
}

// Load reads a job with its files and records, and finds its project. The caller closes the job.
func (l *Loader) Load(ctx context.Context, o Options) (_ *Job, err error) {
	o = inheritOptions(o, o.Run)
	j := &Job{options: o, loadedAt: time.Now()}
	o.FindJob = func(ctx context.Context, reference, dir string) (*volleyv1.JobSpec, error) {
		return l.findJob(ctx, o, reference, dir)
	}
	switch {
	case o.Definition != nil:
		j.Loaded, err = jobfile.LoadDefinition(ctx, o.Definition, o.Command, o.Options)
	case o.Script != nil:
		j.Loaded, err = jobfile.LoadScript(ctx, o.Options)
	case o.Command != nil: // the nodes of a cluster need not have this directory
		j.Loaded, err = jobfile.LoadCommand(ctx, o.Command, !o.Remote, o.Options)
	case o.File == "-":
		j.Loaded, err = jobfile.LoadText(ctx, o.Input, o.Options)
	default:
		o.Cache = l.cacheFor(o.File)
		j.Loaded, err = jobfile.Load(ctx, o.File, o.Options)
	}
	if err != nil {
		return nil, err
	}
	isFileForFolder := o.Command == nil && o.StateDir != "" // a command runs every time, as with `volley run`
	if o.LeavesReuseToFile && isFileForFolder && j.Submit.Reuse {
		o.Reuse = true
		j.options.Reuse = true
	}
	if err := cmp.Or(chooseSteps(j.Spec, o.Steps), bindDay(j)); err != nil {
		j.Close()
		return nil, err
	}
	if j.Schedule != nil || j.Spec.GetFlow() != nil {
		j.Spec.Overrides = recordOverrides(o)
	}
	if o.Run != nil {
		j.Spec.RunLink = o.Run.link
	}
	if o.Definition == nil && !o.Register {
		l.projects.StateDir = o.StateDir
		for _, part := range j.withSteps() {
			l.projects.Describe(ctx, part.Spec)
			part.Spec.Provenance.Accept = o.Accept && !o.Stored
			part.Spec.Provenance.Caller = o.Caller
			part.Spec.Provenance.JobFile = nameJobFile(o)
			// Whoever names outputs has said which files matter, and hears of the others only by a rule.
			rules := part.Spec.GetWarningRules()
			asksForOthers := slices.Contains(slices.Concat(rules.GetWarn(), rules.GetError()), finding.FileNotInOutputs.Name)
			part.Spec.Provenance.ReportsLeftFiles = part.Spec.GetOutputs() == nil || asksForOthers
		}
	}
	if o.Command != nil && o.Definition == nil && !o.Register {
		j.Spec.Provenance.Caller = volleyv1.JobCaller_JOB_CALLER_COMMAND
	}
	isForDay := o.Day != "" || j.Spec.GetRunLink() != nil
	if j.Schedule != nil && isForDay && j.Spec.GetFlow() == nil && (j.Spec.GetProvenance().GetDayCounts() || j.Spec.GetSpace().GetMap().GetOverHasDay()) {
		j.Spec.Provenance.ContinuesDay = true
	}
	// A day's flow is continued in spite of `reuse: false`, which its steps have inherited.
	mayReuse := !j.NoReuse || j.Spec.GetFlow() != nil && (j.Schedule != nil || o.Day != "")
	// A command is named after its program, and results of `python3 a.py` must not be kept for `python3 b.py`.
	// The jobs of a definition may be unrelated too.
	hasOwnName := o.Command == nil && o.Definition == nil || slices.ContainsFunc(o.Set, func(s string) bool { return strings.HasPrefix(s, "name=") })
	if o.Line != nil && !hasOwnName { // the coordinator then compares only jobs with its command
		j.Spec.Provenance.NamedAfterScript = true
		hasOwnName = true
	}
	j.Spec.FreshAnswers = o.FreshAnswers
	if j.NoReuse && !o.Stored && j.Spec.GetFlow() == nil { // a schedule needs no field, and each step has its own
		j.Spec.WantsNewLook = true
	}
	j.submission = client.Submission{
		Spec: j.Spec, FilesStored: o.Definition != nil, Key: o.Key, Reuse: o.Reuse && mayReuse || o.KeepDone, KeepDone: o.KeepDone && hasOwnName,
	}
	addScriptToPool(o.Target, j.Loaded)
	if o.Pool != "" {
		j.PlaceInPool(cmp.Or(o.Target.GetName(), o.Pool))
	}
	j.listFiles()
	j.listBlobs()
	j.addWarningsOfLoad()
	if l.SharesReads && j.Spec.GetSpace().GetSweep() != nil {
		if l.sweeps == nil {
			l.sweeps = map[string]*volleyv1.JobSpec{}
		}
		l.sweeps[j.Spec.GetName()] = j.Spec
	}
	return j, nil
}

// findJob is jobfile.Options.FindJob.
func (l *Loader) findJob(ctx context.Context, o Options, reference, dir string) (found *volleyv1.JobSpec, _ error) {
	if loaded := l.sweeps[reference]; loaded != nil {
		return loaded, nil
	}
	notFound := fmt.Errorf("there is no job %q", reference)
	if o.AskCoordinator == nil {
		return nil, notFound
	}
	asker := &volleyv1.JobSpec{SubmitDir: dir}
	l.projects.StateDir = o.StateDir
	l.projects.Describe(ctx, asker)
	err := o.AskCoordinator(ctx, notFound, func(c *client.Client) (err error) {
		found, err = findDependency(ctx, c, asker, reference)
		return err
	})
	return found, err
}
