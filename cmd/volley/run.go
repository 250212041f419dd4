// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/download"
	"github.com/volley-batch/volley/cmd/internal/folder"
	"github.com/volley-batch/volley/cmd/internal/launch"
	"github.com/volley-batch/volley/cmd/internal/progress"
	"github.com/volley-batch/volley/cmd/internal/renewal"
	"github.com/volley-batch/volley/cmd/internal/submit"
	"github.com/volley-batch/volley/cmd/internal/tasklog"
	"github.com/volley-batch/volley/internal/job/jobfile"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
	"github.com/volley-batch/volley/internal/text/spelling"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

type runOptions struct {
	from      jobSource
	fresh     bool
	keepGoing bool
	jobs      int
	watch     bool
	logs      bool
	logsGiven bool
	fakeGPUs  string
	maxOutput string
	keep      keepOptions
	on        string
	yes       bool
	// logsInOrder makes logs print each task whole and unchanged, in the order of the tasks.
	logsInOrder bool
}

func newRunCommand(a *app) *cobra.Command {
	var o runOptions
	c := &cobra.Command{
		Use:   "run FILE | - | SCRIPT [ARGS...] | -- COMMAND... | --definition NAME",
		Short: "Run a job and wait for it",
		Long: `Run a job and wait for it, here or on the coordinator that --coordinator names.

Results are cached. A task that succeeded in an earlier job of the project is not run again
if its known inputs are as they were: the command, the project's files, the paths that
these name, and the results of its dependencies. Volley can miss a change, for example in a
database. --dry-run lists the inputs, and says why each task runs.
--accept declares that what has changed does not matter, also for later runs.
--keep-done keeps results for this run only. --fresh runs everything. While a job of the same name
does the same work (the same points, command and inputs), run follows that job, and
runs the rest itself if the other command is interrupted.

Tasks of a job file work in copies of the project. What they write is their output and
appears in the project. On this machine, tasks get your shell's variables.
"volley help warnings" says how to ignore a warning, or make it an error.

A file with steps is a workflow, or flow. Running it again continues with the steps that failed or
changed, and those that follow them; --from, --only and --skip choose otherwise.

` + sourceHelp + `
A COMMAND or a definition runs every time. With --keep-done it does not run again if it has succeeded
before with the same files; add --name NAME to keep that result even if they have
changed. If it fails, its exit status is that of volley run: 128 and more after a signal,
127 if it could not be started.
With several tasks, and for job files, the status is 1.

With --on, tasks run on the machines of a pool and not here. It takes the name of a pool,
or a provider with the flags of "volley pool create", all in one argument. Those machines
end with the run. Files are sent as to a coordinator elsewhere; logs, results and the
job's outputs come back, and other files that tasks leave do not. --on ec2 needs only an
AWS profile: it shows the prices and what it would create, and asks first.

With --logs, stdout and stderr are those of the tasks, as they write; with several tasks,
each line begins with the index. Reused tasks print their earlier output. What
volley prints goes to stderr too. For a single COMMAND this is the default, unless -o is given.

With .volley, one process at a time runs the tasks of all commands in the directory. It
returns when its own job has ended; another command then runs the remaining tasks, or a
background process does (.volley/background.log).

Ctrl-C terminates the job and keeps what is finished. Run the same command to resume.
With --fresh that would start over, so run prints another command that resumes.
Tasks first get the answers that are under way through a limit, within their grace.
A second Ctrl-C kills the tasks that run here and exits at once.

With -o json the last line on stdout is one JSON object: jobId, name, state,
total, succeeded, failed, skipped, durationMs, taskMs, cost where nodes have a price,
best for a job with a metric, and nodes, ranksPerNode, attempt of a multi-node job. succeeded includes
skipped, the points that were done before. These count tasks; a map has records
too: total, reused, done, failed, and errors with the first that failed or were skipped.
A flow has day, events and steps.`,
		Example:           "  volley run sweep.yaml\n  volley run sweep.yaml --set sweep.points=64 -o json\n  volley run sweep.yaml --on ssh:gpu1,gpu2\n  volley run sweep.yaml --on 'slurm --max 4 --time 2h -- -p gpu'\n  volley run job.sbatch\n  volley run --secret HF_TOKEN -- python3 train.py --epochs 10\n  volley run --array 10 --timeout 1h -d -- ./simulate --seed {index}\n  volley run --image python:3.12 -- python train.py\n  cat words | volley run --stdin -- ./count",
		Args:              o.from.parseArgs,
		ValidArgsFunction: completeFile,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return runOrDetach(cmd, a, o)
		},
	}
	registerRunFlags(a, c, &o)
	o.from.registerArrayFlag(c)
	o.from.batchScript.register(c)
	o.from.registerDefinitionFlag(a, c)
	o.from.registerFlowFlags(c)
	f := c.Flags()
	f.BoolVar(&o.fresh, "no-reuse", false, "the same as --fresh")
	c.MarkFlagsMutuallyExclusive("no-reuse", "keep-done", "accept")
	f.BoolVar(&o.from.PassesStdin, "stdin", false, "read standard input to its end, and give it to each task of COMMAND")
	c.MarkFlagsMutuallyExclusive("stdin", "keep-done")
	return c
}

// registerRunFlags adds the flags of run that sweep and map have too.
func registerRunFlags(a *app, c *cobra.Command, o *runOptions) {
	a.outputFlag(c, "table", "table, json, yaml or name")
	o.from.register(c)
	o.from.registerKeyFlags(c)
	f := c.Flags()
	f.BoolVar(&o.fresh, "fresh", false, "run every task, read files again, and use no cached results or responses")
	f.BoolVar(&o.from.KeepDone, "keep-done", false, keepDoneHelp)
	f.BoolVar(&o.from.Accept, "accept", false, "declare that what has changed since the last results does not matter: they stay done")
	c.MarkFlagsMutuallyExclusive("fresh", "keep-done", "accept")
	f.BoolVar(&o.keepGoing, "keep-going", true, "continue after a failed task; --keep-going=false terminates the job at the first one")
	f.IntVarP(&o.jobs, "jobs", "j", 0, "CPUs of the worker in this process, which is how many one-CPU tasks run at once (default: all)")
	f.StringVar(&o.fakeGPUs, "fake-gpus", "", fakeGPUsHelp)
	maxOutputFlag(f, &o.maxOutput)
	o.keep.register(f)
	f.BoolVar(&o.watch, "watch", true, "show the progress; --watch=false prints the summary only")
	f.BoolVar(&o.logs, "logs", false, "stream the output of the tasks, and print that of reused ones")
	f.Var((*nonEmptyString)(&o.on), "on", "run on this `pool`, or on machines from ssh:HOST,HOST, slurm[:LOGIN], pbs[:LOGIN], kubernetes, ec2 or command")
	f.BoolVarP(&o.yes, "yes", "y", false, yesHelp)
	registerFlagCompleter(a, c, "on", offerListedPools)
	f.BoolVar(&o.from.DryRun, "dry-run", false, "print what would run and why, and all that is watched; run nothing")
}

// applyReuseFlags says what the job may take from earlier ones.
func applyReuseFlags(from *launch.Source, fresh bool) {
	from.Reuse = !fresh && (from.Reuse || from.IsFile())
	from.FreshAnswers = fresh
	from.Reread = fresh
}

const keepDoneHelp = "run only tasks that failed or are missing, even if the program has changed"

// runner is one `volley run`.
type runner struct {
	*app
	options runOptions
	format  render.Format
	launch  *launch.Launch
	// job and session are the launch's, once it has them.
	job     *submit.Job
	session *session
	// messages receives text for people, as opposed to the result.
	messages io.Writer
	// output prints the output of the tasks, unless it is nil. interrupt is for when it cannot.
	output    *tasklog.Follower
	interrupt func()
	// delivery is set when the job has ended. It may be nil.
	delivery *download.Report
}

func runJob(ctx context.Context, a *app, o runOptions) (err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	r, err := newRunner(a, o, func() { cancel(errInterrupted) })
	if err != nil {
		return err
	}
	defer r.finish(ctx, &err)
	for _, step := range []func(context.Context) error{r.load, r.place, r.launch.Prepare, r.launch.TakeOver, r.launch.PrepareMachines} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	for {
		plan, err := r.launch.Plan(ctx)
		if err != nil {
			return err
		}
		a.script.addWarningsOfPlan(r.job, plan)
		if err := r.checkPlan(ctx, plan); err != nil {
			return err
		}
		if err := showPlan(ctx, r, plan); err != nil || o.from.DryRun {
			return err
		}
		started, err := r.start(ctx, plan)
		if err != nil {
			return err
		}
		if isWorkLeft, err := r.followToEnd(ctx, started); !isWorkLeft {
			return err
		}
	}
}

// parseWorkerFlags checks the flags for tasks that run in this process.
func parseWorkerFlags(o runOptions) (_ *folder.WorkerOptions, err error) {
	if o.jobs < 0 {
		return nil, usagef("--jobs %d: want a number from 1, or 0 for all CPUs", o.jobs)
	}
	isGiven := o.jobs > 0 || o.fakeGPUs != "" || o.maxOutput != ""
	if isGiven && o.on != "" {
		return nil, usagef("--jobs, --fake-gpus and --max-output are for tasks that run here: within --on, use --machine-cpus or --worker-arg")
	}
	w := &folder.WorkerOptions{CPUMilli: int64(o.jobs) * 1000, FakeGPUs: o.fakeGPUs}
	w.MaxOutput, err = parseMaxOutput(o.maxOutput)
	if err != nil {
		return nil, err
	}
	w.Devices, err = findDevices(o.fakeGPUs, true)
	return w, err
}

func newRunner(a *app, o runOptions, interrupt func()) (*runner, error) {
	format, err := a.format()
	if err != nil {
		return nil, err
	}
	if err := o.keep.check(); err != nil {
		return nil, err
	}
	worker, err := parseWorkerFlags(o)
	if err != nil {
		return nil, err
	}
	r := &runner{app: a, options: o, format: format, messages: a.out, interrupt: interrupt}
	from := &r.options.from.Source
	applyReuseFlags(from, o.fresh)
	a.script.completeSource(from)
	useLanguageOf(a, from)
	launcher := newLauncher(a)
	launcher.Observer.OnSupersede = func(old launch.Superseded) { printSuperseded(r.messages, old) }
	launcher.Observer.OnPoolTrial = r.showPoolTrial
	r.launch = launcher.New(launch.Request{
		Source: from, On: o.on, Yes: o.yes, Worker: worker, KeepAge: o.keep.givenAge(), KeepJobs: o.keep.givenJobs(), Script: a.script.forLaunch(),
	})
	return r, nil
}

// load reads the job, which decides where messages go and whether the output of tasks is shown.
func (r *runner) load(ctx context.Context) error {
	if err := r.options.from.loadJobs(ctx, r.app, r.launch); err != nil {
		return err
	}
	r.job = r.launch.Jobs[0]
	if r.script != nil && r.script.versionParts != nil {
		r.job.Spec.Provenance.VersionParts = r.script.versionParts
	}
	r.signals.startsOver.Store(!r.job.Reuses())
	forPeople := r.format == render.FormatTable || r.format == render.FormatWide
	if !r.options.logsGiven {
		isOneCommand := !r.options.from.IsFile() && !r.options.from.IsReusableLine() && r.job.Size == 1
		r.options.logs = forPeople && (isOneCommand || r.options.logsInOrder)
	}
	r.beginOutput()
	switch {
	case forPeople && r.output == nil:
	case forPeople || r.terminal(r.err):
		r.messages = r.err
	default:
		r.messages = io.Discard
	}
	return nil
}

// beginOutput makes the printer of --logs for the next job that is followed.
func (r *runner) beginOutput() {
	if r.options.logs && !r.options.from.DryRun {
		r.output = newOutputFollower(r.app, r.job.Size > 1 || r.job.Steps != nil, r.interrupt)
	}
}

// place opens the session, and names the flags that have no effect with it.
func (r *runner) place(ctx context.Context) error {
	if err := r.launch.Place(ctx); err != nil {
		return err
	}
	r.session = r.launch.Session
	if r.session.RunsTasks() {
		keepToJobsFlag(r.job.Spec, r.options.jobs)
		return nil
	}
	const reason = "the worker of another process runs the tasks"
	if r.options.jobs > 0 && r.options.from.Line != nil && r.job.Array {
		runSoManyAtOnce(r.job.Spec, r.options.jobs, r.session.IsLocal() && r.options.from.keys.CPUs == "")
	} else if r.options.jobs > 0 {
		r.job.AddUnstoredWarnings(ignoredFlag("--jobs", reason))
	}
	if r.options.fakeGPUs != "" {
		r.job.AddUnstoredWarnings(ignoredFlag("--fake-gpus", reason))
	}
	if r.options.maxOutput != "" {
		r.job.AddUnstoredWarnings(ignoredFlag("--max-output", reason+"; set `maxOutput` in the job file instead"))
	}
	return nil
}

func ignoredFlag(flag, reason string) *volleyv1.Finding {
	return finding.FlagIgnored.New(flag, flag+" is ignored: "+reason)
}

// showPoolTrial is launch.Observer.OnPoolTrial. In a dry run, the plan for the machines is part of the result.
func (r *runner) showPoolTrial(pool *volleyv1.Pool) (end func(*volleyv1.TryPoolResponse)) {
	note := noteSlowTrial(r.app, pool)
	return func(tried *volleyv1.TryPoolResponse) {
		note.Stop()
		if !r.listsDetails() || r.messages == io.Discard {
			printPoolPlan(r.app, r.err, tried)
			return
		}
		printPoolPlan(r.app, r.messages, tried)
		printLaunchDescription(r.messages, tried.GetDescription())
	}
}

// start submits or joins the job, and tells the signal handler what an interrupt leaves running.
func (r *runner) start(ctx context.Context, plan *launch.Plan) (launch.Started, error) {
	if plan.Action == launch.Submit {
		if ctx.Err() != nil {
			return launch.Started{}, errInterrupted
		}
		r.signals.hasLastCall.Store(true)
		if !r.session.IsLocal() {
			r.signals.remote.Store(new(string))
		}
	}
	started, err := r.launch.Start(ctx, plan)
	if client.Kind(err) != client.Unreachable { // otherwise the job may exist
		r.signals.remote.Store(nil)
	}
	if err != nil {
		return started, err
	}
	if started.IsOwn() && !r.session.IsLocal() {
		r.signals.remote.Store(&started.JobID)
	}
	if text := joinTexts[started.Action]; text != "" {
		fmt.Fprintf(r.messages, text, started.JobID)
	}
	return started, nil
}

// joinTexts take the id of the live job.
var joinTexts = map[launch.Action]string{
	launch.Join:     "job %s of the same name is already doing this work: following it\n",
	launch.TakeOver: "job %s of the same name had not ended: this run takes it over, with the tasks that still run\n",
	launch.Repair:   "job %s of the same run has not ended: it takes the repair, and its other steps go on\n",
}

// finish closes the launch, and updates the command's error.
func (r *runner) finish(ctx context.Context, err *error) {
	if client.Kind(*err) == client.Unreachable {
		r.signals.warnJobStillRunning()
	}
	closeLaunch(ctx, r.app, r.launch, err)
}

// terminatedByOwnCommand reports whether the job was terminated only because its command was
// interrupted. Other commands that follow it still want its results.
func terminatedByOwnCommand(j *volleyv1.Job) bool {
	return j.GetStatusReason() == launch.ReasonInterrupted || j.GetStatusReason() == launch.ReasonSuperseded
}

// followToEnd follows the job to its end. If another command submitted it, neither an interrupt
// nor a failed task terminates it. resubmit reports that the other command was interrupted, so the
// remaining work must be submitted again.
func (r *runner) followToEnd(ctx context.Context, started launch.Started) (resubmit bool, err error) {
	id := started.JobID
	mine := started.IsOwn()
	f := followOptions{output: r.output, ordered: newOrderedOutput(r, started), script: r.script}
	f.takeWarnings = func(list []*volleyv1.Finding) []*volleyv1.Finding { return r.takeWarnings("", list) }
	f.shown = &r.shownErrors
	// After an interrupt the table is still completed.
	warnings, stopRenewing := renewal.Keep(context.WithoutCancel(ctx), r.session.Client, id)
	defer stopRenewing()
	f.warnings = warnings
	if mine {
		f.pool = r.launch.Pool()
	}
	switch {
	case !r.options.watch || r.messages == io.Discard:
	case r.output != nil:
		f.view = func() progress.View { return &progress.Plain{W: r.messages, OnlyWaits: true} }
	default:
		f.view, f.style = liveView(r.app, r.messages), r.style(r.messages)
	}
	switch {
	case r.options.keepGoing:
	case r.job.Spec.GetMultiNode() != nil && !r.job.Array: // the job ends or retries as a whole
	case r.job.Steps != nil:
		r.showWarnings(ignoredFlag("--keep-going=false", "in a flow, `after` says what follows a failure"))
	case !mine:
		r.showWarnings(ignoredFlag("--keep-going=false", "another command has started job "+id))
	default:
		f.stop = func(j *volleyv1.Job) bool { return j.GetCounts().GetFailed() > 0 && !j.GetBill().GetStoppedAtBudget() }
	}
	job, err := followJob(ctx, r.app.err, r.session, id, f)
	switch {
	case errors.Is(err, progress.ErrStopped):
		job, err = r.terminateAndWait(id, f, "Stopped at the first failed task", job)
	case !mine && err != nil && errors.Is(context.Cause(ctx), errInterrupted):
		fmt.Fprintf(r.messages, "interrupted: %s; job %s belongs to another command and was not terminated\n", doneText(job), id)
		return false, errInterrupted
	case mine && errors.Is(context.Cause(ctx), errInterrupted):
		if job, err = r.terminateAndWait(id, f, launch.ReasonInterrupted, job); err == nil {
			deliveryErr := r.deliver(context.WithoutCancel(ctx), job)
			if err := f.ordered.printRest(context.WithoutCancel(ctx)); err != nil {
				return false, cmp.Or(deliveryErr, err)
			}
			return false, cmp.Or(errors.Join(r.printInterrupted(job), deliveryErr), f.ordered.checkIsWhole())
		}
	}
	if err != nil {
		return false, err
	}
	if !mine && terminatedByOwnCommand(job) {
		fmt.Fprintf(r.messages, "job %s was interrupted by the command that started it, %s: this run resumes from there\n", id, doneText(job))
		r.beginOutput()
		return true, nil
	}
	if (started.HadFailures || started.MayLackRecords) && !job.GetCancelled() {
		r.beginOutput()
		return true, nil
	}
	if err := f.ordered.printRest(ctx); err != nil {
		return false, cmp.Or(r.deliver(context.WithoutCancel(ctx), job), err)
	}
	r.session.NeedNoWorker()
	r.fetchCompletedSpec(ctx, id)
	restoreErr := errors.Join(restoreOutputs(ctx, r.app, r.session, job, r.job.Spec), r.deliver(ctx, job))
	if r.script != nil {
		r.script.sendOwnFailure(job, restoreErr)
	}
	ctx = context.WithoutCancel(ctx)
	if r.options.keep.givenAge() == 0 { // with it all jobs age, for as long as this command runs
		warnOfKeptSpace(ctx, r.app, r.session)
	}
	if err := errors.Join(r.printResult(ctx, job), restoreErr, f.ordered.checkIsWhole()); err != nil {
		return false, err
	}
	if !r.options.from.IsFile() && !r.job.Array && !job.MultiNode {
		return false, commandExitError(ctx, r.session, job)
	}
	return false, jobExitError(job)
}

// deliver puts the files of the ended job into the project. Where no summary follows, it says what a user would not expect.
func (r *runner) deliver(ctx context.Context, job *volleyv1.Job) (err error) {
	r.delivery, err = deliverWritten(ctx, r.app, r.session, job, r.job.Spec, download.Delivery{})
	lacksSummary := r.script != nil || r.format == render.FormatName
	if lacksSummary && !r.delivery.IsAsByHand() {
		printDelivery(r.err, "", r.delivery)
	}
	return err
}

// fetchCompletedSpec replaces a deferred spec with the one that the job has run, and prints its warnings.
func (r *runner) fetchCompletedSpec(ctx context.Context, id string) {
	if r.job.Spec.GetDeferred() == nil {
		return
	}
	if d, err := r.session.Job(ctx, client.Ref{ID: id}); err == nil {
		r.job.Spec = d.GetSpec()
	}
	showWarningsOfJob(r.app, r.job.Spec, r.job.Spec.GetFindings()...)
}

// forecastBill asks only for a dry run. A real one soon has a forecast from its own bill.
func (r *runner) forecastBill(ctx context.Context, plan *launch.Plan) (launch.Forecast, error) {
	if !r.options.from.DryRun {
		return launch.Forecast{}, nil
	}
	return launch.ForecastBill(ctx, r.session.Client, r.job.Spec, plan)
}

// checkPlan completes the warnings of a plan, and refuses the job if it has errors.
func (r *runner) checkPlan(ctx context.Context, plan *launch.Plan) error {
	p := plan.Details
	if id := p.GetPreviousJobId(); p.GetFailed() > 0 && ranksNeverCommitted(ctx, r.session, r.job.Spec, id) {
		plan.AddWarnings(r.job, finding.RanksNeverCommitted.New(id, "job "+id+": "+progress.NeverCommittedText))
	}
	if p.GetChanged() > 0 && !p.GetResumesForOutputs() {
		plan.AddWarnings(r.job, earlierCheckpointHint(ctx, r.session, r.job.Spec, p.GetTotal(), "what changed", ""))
	}
	all := slices.Concat(r.job.Findings, plan.Warnings)
	err := submit.RefuseErrors(all)
	if err != nil {
		r.showWarnings(all...)
	}
	return err
}

// printPlanLine prints the counts of a plan, if there are any, with all warnings so far and the gravest first. Those of
// the plan follow the line in its stream. The others go to stderr, as early as their order allows.
func (r *runner) printPlanLine(line string, plan *launch.Plan, forecast launch.Forecast) {
	isLineShown := r.messages != io.Discard
	if i := slices.IndexFunc(r.job.Findings, finding.OtherRowsDropped.Is); i >= 0 && plan.DroppedRows > 0 && isLineShown {
		r.script.sendWarningsInPlan(r.warnings.TakeNew("", r.job.Findings[i:i+1])) // the line ends with the same words
		line += " [" + finding.OtherRowsDropped.Name + "]"
	}
	showOthersBefore := func(next []*volleyv1.Finding) {
		r.showWarnings(slices.DeleteFunc(slices.Clone(r.job.Findings), func(f *volleyv1.Finding) bool { return len(next) > 0 && finding.IsGraver(next[0], f) })...)
	}
	showOthersBefore(plan.Warnings)
	if line != "" {
		fmt.Fprintln(r.messages, line)
	}
	printUnheededDirectives(r.messages, r.job.Loaded)
	printForecast(r.messages, forecast, r.job.Spec.GetBudget())
	for i, f := range plan.Warnings {
		printWarnings(r.app, r.messages, f)
		showOthersBefore(plan.Warnings[i+1:])
	}
	if r.listsDetails() && r.options.from.Line == nil {
		printShellVariables(r.messages, r.job.Loaded)
	}
}

// printPlanObject is the JSON or YAML of a dry run.
func (r *runner) printPlanObject(plan *launch.Plan, forecast launch.Forecast) error {
	l := r.job.Loaded
	r.launch.ShowWarnings()
	p := cmp.Or(plan.Details, &volleyv1.PlanJobResponse{Total: plan.Total, NewPoints: plan.New})
	p.Warnings = warningsForJSON(r.app, r.warnings.Shown(""), plan.Warnings)
	o := append(render.Message(p), render.Field{Name: "files", Value: fileObjects(withFilesOfSteps(l))}, render.Field{Name: "watched", Value: watchedObjects(l)})
	if c := l.Spec.GetContainer(); c != nil {
		o = append(o, render.Field{Name: "container", Value: render.Message(c)})
	}
	return render.One(r.out, r.format, slices.Concat(o, forecastFields(forecast)))
}

// printPlan says what will run, and why earlier results are not reused.
func (r *runner) printPlan(ctx context.Context, plan *launch.Plan) error {
	l := r.job.Loaded
	p := plan.Details
	forecast, err := r.forecastBill(ctx, plan)
	if err != nil {
		return err
	}
	wantsObject := r.options.from.DryRun && (r.format == render.FormatJSON || r.format == render.FormatYAML)
	if wantsObject {
		return r.printPlanObject(plan, forecast)
	}
	if p == nil {
		line := ""
		if r.output == nil || l.Size > 1 {
			line = sizeText(l.Spec, l.Size)
		}
		if l.Spec.GetSpace().GetMap().GetData().GetUnits().GetIsOpen() {
			line += "; more follow while the source is listed"
		}
		r.printPlanLine(line, plan, forecast)
		if r.listsDetails() {
			printCommandsOfLine(ctx, r)
			printContainer(r.messages, r.style(r.messages), l.Spec)
			printEnvironment(r.messages, l.Spec.GetEnvironment())
		}
		return nil
	}
	if p.GetFlow() != nil {
		return r.printFlowPlan(plan, forecast)
	}
	line := planText(plan, progress.Noun(l.Spec), spelling.For(l.Spec))
	if p.GetDeferred() != nil {
		line = sizeText(l.Spec, l.Size)
	}
	r.printPlanLine(withRepeatedWork(r, line, plan), plan, forecast)
	if r.listsDetails() {
		printCommandsOfLine(ctx, r)
		printContainer(r.messages, r.style(r.messages), l.Spec)
		printEnvironment(r.messages, l.Spec.GetEnvironment())
		printColumns(r.messages, l.Spec)
		style := r.style(r.messages)
		return errors.Join(printRunReasons(r.messages, style, l.Spec, p), printFiles(r.messages, style, l), printWatched(r.messages, style, l, p))
	}
	return nil
}

// listsDetails reports whether the plan is followed by the job's files and the like, most of which a script has not named.
func (r *runner) listsDetails() bool { return r.options.from.DryRun && r.script == nil }

// printUnheededDirectives names what the batch scripts of a job or its steps ask for and do not get.
func printUnheededDirectives(w io.Writer, l *jobfile.Loaded) {
	if len(l.UnheededDirectives) > 0 {
		fmt.Fprintf(w, "directives of %s without effect here: %s\n", l.Spec.GetName(), render.Clean(strings.Join(l.UnheededDirectives, ", ")))
	}
	for _, step := range l.Steps {
		printUnheededDirectives(w, step)
	}
}

// printEnvironment says what nodes would build. env may be nil.
func printEnvironment(w io.Writer, env *volleyv1.Environment) {
	if env == nil {
		return
	}
	who := "a node that lacks what the job needs"
	if env.GetChosen() {
		who = "each node"
	}
	fmt.Fprintf(w, "%s builds the environment of %s\n", who, render.Clean(env.GetSource()))
	if recipe := env.GetRecipe(); recipe.GetPlatform() != "" && len(recipe.GetPackages().GetConda()) > 0 {
		fmt.Fprintln(w, "one without conda installs only its Python packages, from pip's index")
	}
}

// printFlowPlan says how much is done, and for a dry run what becomes of each step and which files it gets.
func (r *runner) printFlowPlan(plan *launch.Plan, forecast launch.Forecast) error {
	p := plan.Details
	r.printPlanLine(withRepeatedWork(r, flowPlanText(p), plan), plan, forecast)
	if !r.listsDetails() {
		printFlowReasons(r.messages, p)
		return nil
	}
	fmt.Fprintf(r.messages, "{day} is %s\n\n%s", p.GetFlow().GetDay(), newFlowPicture(r.app, r.messages, p.GetFlow()).Plan())
	return printFiles(r.messages, r.style(r.messages), withFilesOfSteps(r.job.Loaded))
}

// sizeText is the size of a job with this many tasks, in the unit of planText.
func sizeText(spec *volleyv1.JobSpec, tasks uint64) string {
	if spec.GetDeferred().GetRecords().GetWhyEmpty() != "" {
		return "no records"
	}
	if d := spec.GetDeferred(); d.GetRecords() != nil && d.GetProbe() != nil {
		return render.Clean(spec.GetSpace().GetMap().GetOver()) + " is not on this machine: a node reads its records"
	}
	if spec.GetDeferred().GetRecords() != nil {
		return "its records are read when its dependencies have ended"
	}
	if spec.GetDeferred().GetBestPoints() > 0 {
		source := spec.GetDependsOn()[max(0, slices.IndexFunc(spec.GetDependsOn(), (*volleyv1.Dependency).GetGivesRecords))]
		return "it takes the best points of job " + render.Clean(source.GetJobId()) + " when that has ended"
	}
	if sharding.TracksRecords(spec) {
		return render.Plural(spec.GetSpace().GetMap().GetData().GetRecords(), "record")
	}
	return render.Plural(tasks, progress.Noun(spec))
}

// maxReasons bounds the changes listed in the plan's line.
const maxReasons = 6

// planText is "24 points: 20 done before, 3 new, 1 failed before; train.py
// changed since job 4".
func planText(p *launch.Plan, noun string, words spelling.Words) string {
	if p.CountsRecords {
		noun = "record"
	}
	var parts []string
	add := func(n uint64, what string) {
		if n > 0 {
			parts = append(parts, render.Count(n)+" "+what)
		}
	}
	add(p.Reused, "done before")
	add(p.Refetched, "to fetch again")
	if doing := "being done by job " + p.LiveJob; p.Action != launch.Submit {
		add(p.InProgress, doing)
	} else {
		// Waiting for the other job's results would tie one job to another
		// that may fail, or be cancelled.
		add(p.InProgress, doing+" (they run here too)")
	}
	if p.PreviousJob != "" || p.Reused+p.Changed > 0 { // a table may know what no job does
		add(p.New, "new")
	}
	add(p.Changed, "changed")
	add(p.Failed, "failed or interrupted before")
	text := render.Plural(p.Total, noun)
	if len(parts) > 0 {
		text += ": " + strings.Join(parts, ", ")
	}
	said := []string{text}
	for i, reason := range p.Reasons {
		if more := len(p.Reasons) - maxReasons; i == maxReasons && more > 1 {
			said = append(said, fmt.Sprintf("and %d more changes (%s lists all)", more, words.Option(spelling.FullPlan)))
			break
		}
		said = append(said, render.Clean(reason))
	}
	if p.DroppedRows > 0 {
		said = append(said, p.DroppedRowsText)
	}
	return strings.Join(said, "; ")
}

// terminateAndWait terminates the job and follows it to its end. The context has ended:
// the next interrupt ends the process.
func (r *runner) terminateAndWait(id string, f followOptions, reason string, last *volleyv1.Job) (*volleyv1.Job, error) {
	ctx := context.Background()
	if err := r.session.Terminate(ctx, id, reason); err != nil && client.Kind(err) != client.Refused {
		return last, err
	}
	r.signals.remote.Store(nil)
	r.signals.stopsInOrder.Store(true)
	f.stop, f.stopping = nil, true
	job, err := followJob(ctx, r.app.err, r.session, id, f)
	if job == nil {
		job = last
	}
	return job, err
}

// printInterrupted says how to continue. All tasks may have ended before the signal.
func (r *runner) printInterrupted(job *volleyv1.Job) error {
	if job.GetState() == volleyv1.JobState_JOB_STATE_SUCCEEDED {
		return r.printResult(context.Background(), job)
	}
	if r.format == render.FormatTable || r.format == render.FormatWide {
		how := "run the same command to resume"
		// With --fresh the same command would run everything again, and without it would reuse
		// results of older jobs.
		if !r.job.Reuses() && (job.GetCounts().GetSucceeded() > 0 || r.job.Spec.GetCheckpoint() != nil) {
			how = fmt.Sprintf("`volley rerun %s && volley wait %s` resumes it", job.Id, job.Id)
		}
		if r.canKeepDone(context.Background(), job) {
			how = "the same line with --keep-done resumes it"
		}
		if ranksNeverCommitted(context.Background(), r.session, r.job.Spec, job.Id) {
			warning := finding.RanksNeverCommitted.New("", progress.NeverCommittedText)
			how = finding.Sentence(warning) + " [" + warning.GetKind() + "]"
			if r.script == nil { // a script does not print that line
				r.warnings.TakeNew("", []*volleyv1.Finding{warning})
			}
		}
		r.script.sendHighlights(progress.BillLines(job.GetBill()))
		for _, line := range progress.BillLines(job.GetBill()) {
			fmt.Fprintln(r.messages, line)
		}
		completeWarnings(context.Background(), r.session, job, false)
		printWarnings(r.app, r.messages, job.GetWarnings()...)
		printDelivery(r.messages, "", r.delivery)
		fmt.Fprintf(r.messages, "interrupted: %s; %s\n", doneText(job), how)
	} else if err := r.printResult(context.Background(), job); err != nil {
		return err
	}
	return errInterrupted
}

// canKeepDone reports whether the job repeatsAllTasks, and has left its records as they were.
func (r *runner) canKeepDone(ctx context.Context, job *volleyv1.Job) bool {
	return r.repeatsAllTasks() && launch.FindEditedRecord(ctx, r.session.Client, job.GetId(), r.job.Spec) == ""
}

// repeatsAllTasks reports whether the job is a line with many tasks that runs every time.
func (r *runner) repeatsAllTasks() bool {
	runsEveryTime := !r.job.Reuses() && !r.options.fresh
	return r.options.from.Line != nil && r.job.Array && runsEveryTime
}

// printResult prints the outcome of the job.
func (r *runner) printResult(ctx context.Context, job *volleyv1.Job) error {
	completeWarnings(ctx, r.session, job, true)
	if r.format != render.FormatTable && r.format != render.FormatWide {
		r.showWarnings(withoutHints(job.GetWarnings())...)
	}
	switch r.format {
	case render.FormatName:
		_, err := fmt.Fprintln(r.out, job.Id)
		return err
	case render.FormatYAML, render.FormatJSON:
		outcome, err := withSteps(ctx, r.session, job, append(slices.Concat(r.outcome(ctx, job), r.delivery.Fields()), warningsField(r.app, job.GetWarnings())))
		if err != nil {
			return err
		}
		if r.format == render.FormatYAML {
			return render.One(r.out, r.format, outcome)
		}
		b, err := outcome.Compact()
		if err == nil {
			_, err = fmt.Fprintf(r.out, "%s\n", b)
		}
		return err
	}
	if job.GetFlow() {
		flow, err := printFlow(ctx, r.app, r.session, r.messages, job.Id, r.takeWarnings("", job.GetWarnings()))
		if err == nil {
			r.script.sendHighlights(progress.Highlights(flow.GetJob(), flow.GetJob().GetSummary().GetGpu()))
			printDelivery(r.messages, "  ", r.delivery)
			printAgeingDate(r.messages, job, r.job.Spec)
			_, err = fmt.Fprintf(r.messages, "\nnext: %s\n", nextFlowCommands(flow, r.job.Reuses() && r.options.from.Steps.IsZero()))
		}
		return err
	}
	report := buildReport(ctx, r.app, r.session, job, r.job.Spec)
	report.Warnings = r.takeWarnings("", job.GetWarnings())
	report.CutsWarnings = true
	report.Shown = &r.shownErrors
	if r.output != nil && r.script == nil {
		r.shownErrors.AddLogs(job)
	}
	report.Written = r.delivery.Lines()
	if r.script != nil {
		r.script.sendFinished(&report)
	}
	report.Style, report.Width = r.style(r.messages), r.width(r.messages)
	report.StartsOver = !r.job.Reuses()
	if err := progress.Summary(r.messages, report); err != nil {
		return err
	}
	switch {
	case job.GetCounts().GetFailed() == 0 || !r.repeatsAllTasks():
	case r.canKeepDone(ctx, job):
		fmt.Fprintln(r.messages, "  the same line with --keep-done runs only what has failed or is new")
	default:
		fmt.Fprintf(r.messages, "  tasks have changed their files: `volley rerun %s` runs only those that have failed\n", job.GetId())
	}
	printAgeingDate(r.messages, job, r.job.Spec)
	kinds := findResultKinds(ctx, r.session, job, r.job.Spec, r.delivery)
	if err := printUnrankedValues(ctx, r, job, kinds); err != nil {
		return err
	}
	_, err := fmt.Fprintf(r.messages, "\nnext: %s\n", strings.Join(nextCommands(job, r.job.Spec, kinds), " · "))
	return err
}

// outcome is the object that -o json prints.
func (r *runner) outcome(ctx context.Context, j *volleyv1.Job) render.Object {
	if len(j.GetMetric().GetPer()) > 0 { // a watch does not tell the best of each value
		if d, err := r.session.Job(ctx, client.Ref{ID: j.GetId()}); err == nil {
			j.BestPerValue = d.GetJob().GetBestPerValue()
		}
	}
	completeCauses(ctx, r.session, j.GetFailure())
	c := j.GetRecords()
	if c == nil {
		return outcomeObject(j)
	}
	failures := []any{}
	for _, f := range firstFailedRecords(ctx, r.session, j) {
		failures = append(failures, render.Object{
			{Name: "index", Value: f.Index}, {Name: "name", Value: f.GetRecordName()}, {Name: "task", Value: f.GetRecordTask()}, {Name: "error", Value: f.StatusReason},
		})
	}
	records := render.Object{
		{Name: "total", Value: c.Total}, {Name: "reused", Value: c.Reused}, {Name: "done", Value: c.Done}, {Name: "failed", Value: c.Failed}, {Name: "errors", Value: failures},
	}
	if note := progress.GrowthText(j); note != "" {
		records = append(records, render.Field{Name: "growthNote", Value: note})
	}
	return append(outcomeObject(j), render.Field{Name: "records", Value: records})
}

// outcomeObject is the part of outcome that every job has.
func outcomeObject(j *volleyv1.Job) render.Object {
	c := j.GetCounts()
	o := render.Object{
		{Name: "jobId", Value: j.Id},
		{Name: "name", Value: j.Name},
		{Name: "state", Value: render.Enum(j.State)},
		{Name: "statusReason", Value: j.StatusReason},
		{Name: "total", Value: j.Size},
		{Name: "succeeded", Value: c.GetSucceeded()},
		{Name: "failed", Value: c.GetFailed()},
		{Name: "skipped", Value: c.GetSkipped()},
		{Name: "durationMs", Value: progress.Elapsed(j, time.Now()).Milliseconds()},
		{Name: "taskMs", Value: j.TaskMs},
	}
	if j.Failure != nil {
		o = append(o, render.Field{Name: "failure", Value: render.Message(j.Failure)})
	}
	if j.MultiNode {
		o = append(o, render.Field{Name: "nodes", Value: j.Nodes}, render.Field{Name: "ranksPerNode", Value: max(j.RanksPerNode, 1)}, render.Field{Name: "attempt", Value: j.GangAttempt})
	}
	o = append(o, costFields(j.Cost)...)
	if j.Bill != nil {
		o = append(o, render.Field{Name: "bill", Value: render.Message(j.Bill)})
	}
	if j.Best != nil {
		o = append(o, render.Field{Name: "best", Value: render.Message(j.Best)})
	}
	if len(j.BestPerValue) > 0 {
		all, _ := render.Message(j).Get("bestPerValue")
		o = append(o, render.Field{Name: "bestPerValue", Value: all})
	}
	return o
}

// costFields is empty for nil.
func costFields(cost *volleyv1.Money) (o render.Object) {
	if cost != nil {
		o = append(o, render.Field{Name: "cost", Value: cost.GetTotal()})
	}
	if cost.GetOnDemand() > 0 {
		o = append(o, render.Field{Name: "costOnDemand", Value: cost.GetOnDemand()})
	}
	if cost.GetIdleGpus() > 0 {
		o = append(o, render.Field{Name: "costOfIdleGpus", Value: cost.GetIdleGpus()})
	}
	return o
}

// newOutputFollower returns the printer of --logs. onWriteError is called when its pipe is closed.
func newOutputFollower(a *app, withPrefix bool, onWriteError func()) *tasklog.Follower {
	surviveClosedPipes() // to stop the tasks
	var prefix func(*volleyv1.Job, uint64) string
	if withPrefix {
		style := a.outStyle()
		prefix = func(j *volleyv1.Job, index uint64) string { return tasklog.Prefix(style, j, index) }
	}
	return tasklog.NewFollower(a.out, a.err, a.terminal(a.out) && a.terminal(a.err), prefix, onWriteError)
}
