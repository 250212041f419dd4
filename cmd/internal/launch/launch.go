// SPDX-License-Identifier: Apache-2.0

package launch

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/detached"
	"github.com/volley-batch/volley/cmd/internal/folder"
	"github.com/volley-batch/volley/cmd/internal/pools"
	"github.com/volley-batch/volley/cmd/internal/renewal"
	"github.com/volley-batch/volley/cmd/internal/submit"
	"github.com/volley-batch/volley/embedded"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/spelling"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Request says what a command wants started.
type Request struct {
	Source *Source
	// Files, unless nil, are several job files in place of Source.File. The other options apply to each.
	Files []string
	// On is the value of --on, and Yes answers the question of `--on ec2`.
	On  string
	Yes bool
	// Worker is set if the command follows its job to the end, and runs the folder's tasks meanwhile.
	Worker *folder.WorkerOptions
	// Detached is set in place of Worker if the job is to start at once, and to run without the command.
	Detached *folder.WorkerOptions
	// KeepAge and KeepJobs are as in folder.Needs.
	KeepAge  time.Duration
	KeepJobs int
	// Script is nil unless the Python package has started the command.
	Script *Script
}

// Script describes the command of a Python script.
type Script struct {
	// MapsFunction says that the job is the map of a function.
	MapsFunction bool
	// MapsBatches says that the job is of map_batches, whose large sources are planned by unit, and whose damaged
	// files may be left out.
	MapsBatches bool
}

// Launch is the way of one command's jobs to their start. See the package comment for its steps.
type Launch struct {
	launcher Launcher
	request  Request

	// Jobs are set by Load, in the order of their files. A command that follows has one.
	Jobs []*submit.Job
	// Session is set by Place.
	Session *folder.Session

	// target is the pool of --on, or nil. hosts is nil unless the coordinator runs on one of its machines.
	target *volleyv1.Pool
	hosts  *detached.Pool

	submitter *submit.Submitter
	ownJobs   embedded.OwnJobs
	// ownIDs are the jobs that this command has submitted, taken over or named.
	ownIDs   []string
	machines pools.Run
	bill     pools.Bill
	earlier  earlierRuns
	scripts  scriptRuns
	feeder   rangeFeeder
	// startedIDs are the jobs that SubmitAll has left for Detach.
	startedIDs []string
	// unlockSubmit is not nil between Plan and Start.
	unlockSubmit func()
}

// New begins a launch. The caller closes it, whichever step has failed.
func (l Launcher) New(request Request) *Launch {
	return &Launch{launcher: l, request: request, earlier: earlierRuns{onSupersede: l.Observer.OnSupersede}}
}

func (l *Launch) isDryRun() bool { return l.request.Source.DryRun }

func (l *Launch) follows() bool { return l.request.Worker != nil }

// staysHere reports whether a process of this machine stays for the job: the command, or the background process.
func (l *Launch) staysHere() bool {
	return l.follows() || (l.request.Detached != nil && l.hosts == nil)
}

// stayInBackground makes a submit do as with -d, since a process must keep its pool while the job lasts.
func (l *Launch) stayInBackground() {
	if !l.staysHere() && l.launcher.Opener.UsesFolder() {
		l.request.Detached = &folder.WorkerOptions{}
	}
}

// Load reads all jobs, so that a mistake in one starts none.
func (l *Launch) Load(ctx context.Context) (err error) {
	go warmUp()
	from := l.request.Source
	l.target, err = parseTarget(l.request)
	if err != nil {
		return err
	}
	useKnownHostNames(ctx, l.launcher.Opener, l.target.GetProvider().GetSsh())
	l.hosts, err = chooseHosts(ctx, l.launcher.Opener, l.request, l.target)
	if err != nil {
		return err
	}
	startsMachinesHere := l.hosts == nil && l.target.GetProvider() != nil
	if isOnLoginNode := startsMachinesHere && pools.SharesFiles(l.target.GetProvider()); isOnLoginNode {
		l.stayInBackground()
	}
	if startsMachinesHere && !l.staysHere() {
		return usagef("--on: submit takes the name of a pool or, with .volley, ssh:HOST,HOST, slurm[:LOGIN], pbs[:LOGIN] or ec2 without a launch template; `volley run --on` takes all providers")
	}
	from.On = l.request.On
	from.FindMachineSize = func(ctx context.Context, wanted *volleyv1.Resources) *volleyv1.Resources {
		own := cmp.Or(l.request.Worker, l.request.Detached, &folder.WorkerOptions{}).FindMachineSize()
		return findMachineSize(ctx, l.launcher.Opener, from.StateDir, own, wanted)
	}
	if l.request.Script != nil && l.request.Script.MapsBatches {
		from.SkipsDamagedFiles = true
		if l.follows() && !l.isDryRun() {
			from.PlansUnits = true
			from.KeepsTasksHere = func() bool { return keepsTasksHere(ctx, l.launcher.Opener, from.StateDir) }
		}
	}
	from.Pool = l.target.GetName()
	from.SendData = l.hosts != nil || (l.target != nil && !l.sharesFiles())
	if l.request.Files == nil {
		return l.loadJob(ctx)
	}
	from.loader.SharesReads = true
	key := from.Key
	for _, from.File = range l.request.Files {
		if key != "" {
			from.Key = fmt.Sprintf("%x", sha256.Sum256([]byte(key+"\x00"+from.File))) // a path may be longer than a key may
		}
		if err := l.loadJob(ctx); err != nil {
			return err
		}
	}
	return nil
}

// sharesFiles reports whether tasks can read the user's data in place. After a submit this machine may leave.
func (l *Launch) sharesFiles() bool {
	return l.staysHere() && pools.SharesFiles(l.target.GetProvider())
}

func (l *Launch) loadJob(ctx context.Context) error {
	from := l.request.Source
	from.Target = proto.CloneOf(l.target) // the lines of an sbatch script change it
	j, err := l.launcher.LoadJob(ctx, from)
	if err != nil {
		return err
	}
	l.Jobs = append(l.Jobs, j)
	if j.ScriptPool != nil && l.hosts == nil { // also the copy of a named pool
		l.stayInBackground()
	}
	if from.Accept && !j.Reuses() {
		return usagef("%s has no effect on a job that runs every time: a command, a definition, or a job file with `reuse: false`",
			spelling.For(j.Spec).Option(spelling.Accept))
	}
	return nil
}

// ShowWarnings gives the observer what was found in the jobs so far. Until then findings are collected, so that the
// gravest come first. The launch itself calls it before long work, and when it closes.
func (l *Launch) ShowWarnings() { l.launcher.Observer.OnWarnings(findingsOf(l.Jobs)...) }

// Pool is the name of the first job's pool of --on, or empty. It is final after Place.
func (l *Launch) Pool() string { return l.Jobs[0].Target().GetName() }

// Place opens the session. If it takes the folder for a command that follows, it ends the jobs that killed runs have
// left, except one that TakeOver may adopt.
func (l *Launch) Place(ctx context.Context) (err error) {
	if l.target != nil { // reaching its machines may take long
		l.ShowWarnings()
	}
	if err := setUpEC2(ctx, l.launcher.Observer, l.request, l.hosts, l.Jobs); err != nil {
		return err
	}
	needs := folder.Needs{AllowTemp: l.isDryRun(), KeepAge: l.request.KeepAge, KeepJobs: l.request.KeepJobs}
	spec := l.Jobs[0].Spec
	dir := l.request.Source.StateDir
	if !l.isDryRun() {
		needs.Create = true
		needs.Placement = folder.PlacementFor(spec, l.hosts)
	}
	runs := l.follows() && !l.isDryRun()
	if runs {
		l.scripts = newScriptRuns(l.launcher.Opener, dir, spec)
		needs.Worker = l.request.Worker
		needs.OwnJobs = &l.ownJobs
		needs.Before = l.endAbandonedJobs
	}
	if runs && dir != "" {
		if err := l.machines.Hold(ctx, dir, spec); err != nil {
			return err
		}
	}
	l.Session, err = l.launcher.Opener.Open(ctx, needs)
	if err != nil {
		return err
	}
	l.submitter = l.launcher.NewSubmitter(l.Session)
	l.submitter.BeforeTransfer = l.ShowWarnings
	if !l.isDryRun() {
		endKilledLines(ctx, l.Session.Client, dir, l.launcher.Observer.OnNote)
	}
	if runs && l.Session.IsLocal() {
		folder.MarkFollowed(l.Session.Dir(), spec.GetName())
	}
	if where := l.Session.Location(); where.IsLocal && where.Host == "" { // the machines of a coordinator elsewhere outlive the command
		l.bill = l.machines.OpenBill(ctx, l.Session.Client)
	}
	return nil
}

// endAbandonedJobs is folder.Needs.Before: nothing runs yet, so no task of theirs starts again.
func (l *Launch) endAbandonedJobs(ctx context.Context, c *client.Client) error {
	l.scripts.terminateAbandoned(ctx, c, "")
	from := l.request.Source
	endKilledLines(ctx, c, from.StateDir, l.launcher.Observer.OnNote)
	isKnownByName := from.IsFile() || from.IsReusableLine()
	mayBeUnrelated := !isKnownByName || l.request.Script != nil // although they have one name
	if mayBeUnrelated || folder.IsFollowedByOthers(from.StateDir, l.Jobs[0].Spec.GetName()) {
		return nil
	}
	return l.earlier.endOrKeep(ctx, c, l.Jobs[0], from.StateDir)
}

// Prepare finishes the jobs for the session's coordinator.
func (l *Launch) Prepare(ctx context.Context) error {
	if l.follows() && !l.isDryRun() && l.cannotJoin() {
		name := l.Jobs[0].Spec.GetName()
		l.scripts.terminateAbandoned(ctx, l.Session.Client, name)
		_ = awaitStoppingRuns(ctx, l.Session.Client, name) // the submit reports a lasting error
	}
	for _, j := range l.Jobs {
		if j.RunOnceNote != "" {
			l.launcher.Observer.OnNote(j.RunOnceNote)
		}
		if err := refuseTrialBesideRun(ctx, l.Session.Client, j.Spec); err != nil && !l.isDryRun() {
			return err
		}
		if err := awaitJobsOfSameName(ctx, l.Session, j.Spec); err != nil {
			return err
		}
		if err := l.submitter.Prepare(ctx, j); err != nil {
			return err
		}
		for _, line := range j.ChosenPoints {
			l.launcher.Observer.OnNote(line)
		}
	}
	if err := l.checkKeepDone(ctx); err != nil {
		return err
	}
	if plansNext := l.follows() && l.target == nil && l.earlier.kept == nil; plansNext {
		return nil
	}
	return l.checkPlans(ctx)
}

// checkKeepDone is checkKeptRecords for a line that needs it. Tasks whose output folder is gone are not done.
func (l *Launch) checkKeepDone(ctx context.Context) error {
	from := l.request.Source
	j := l.Jobs[0]
	if !from.KeepDone || from.Line == nil || j.Spec.GetWorkdir() == "" {
		return nil
	}
	plan, err := l.Preview(ctx, j)
	if err != nil {
		return err
	}
	lacksOutputs := len(from.NewFolders) > 0 && plan.Reused > 0
	if err := checkKeptRecords(ctx, l.Session.Client, j, plan, lacksOutputs); err != nil {
		return err
	}
	if lacksOutputs {
		j.RunAllTasks()
		l.launcher.Observer.OnNote("all tasks run again, since the folder " + from.NewFolders[0] + " was missing")
	}
	return nil
}

// checkPlans refuses the jobs if a plan has errors, before a job is ended or a pool is made for them.
func (l *Launch) checkPlans(ctx context.Context) error {
	for _, j := range l.Jobs {
		if !j.HasErrorRules() {
			continue
		}
		plan, err := l.Preview(ctx, j) // the submit reports the error
		if err == nil && slices.ContainsFunc(plan.Warnings, finding.IsError) {
			j.Findings = append(j.Findings, plan.Warnings...)
		}
	}
	return submit.RefuseErrors(findingsOf(l.Jobs))
}

// cannotJoin reports whether an earlier job must have ended before this one is prepared. The records of a function are
// in another file each time, and tasks that write a table change it until they end.
func (l *Launch) cannotJoin() bool {
	mapsFunction := l.request.Script != nil && l.request.Script.MapsFunction
	return mapsFunction || l.Jobs[0].Spec.GetResults().GetWrittenByTasks()
}

// TakeOver makes the job of a killed run this command's own if it does the same work in the same way, and ends it
// otherwise. It does nothing unless Place has found one whose tasks may still run on other machines.
func (l *Launch) TakeOver(ctx context.Context) error {
	isTaken, err := l.earlier.takeOverOrEnd(ctx, l.submitter, l.Jobs[0])
	if isTaken {
		l.addOwnJob(l.earlier.kept.GetId())
	}
	return err
}

func (l *Launch) addOwnJob(id string) {
	l.ownIDs = append(l.ownIDs, id)
	l.ownJobs.Add(id)
}

// PrepareMachines tries a launch in the pool of --on, and creates the pool. A job that was taken over has its machines,
// which may be out of reach just now.
func (l *Launch) PrepareMachines(ctx context.Context) error {
	machines := machinePreparer{launcher: l.launcher, session: l.Session, submitter: l.submitter, jobs: l.Jobs}
	if l.target != nil {
		l.ShowWarnings()
	}
	isOnHost := l.Session.Location().Host != ""
	switch {
	case l.target == nil:
		return nil
	case l.hosts != nil && l.isDryRun():
		return nil
	case l.hosts != nil:
		return machines.prepareHosts(ctx, *l.hosts)
	case l.follows() && (isOnHost || len(l.ownIDs) > 0):
		return nil
	}
	return machines.preparePool(ctx, l.isDryRun())
}

// Plan says what Start would do now. For a dry run it is the last step.
func (l *Launch) Plan(ctx context.Context) (*Plan, error) {
	j := l.Jobs[0]
	l.releaseSubmitLock()
	if !l.isDryRun() && (j.Reuses() || l.hosts != nil) {
		unlock, err := l.Session.LockSubmit(ctx)
		if err != nil {
			return nil, err
		}
		l.unlockSubmit = unlock
	}
	if !l.isDryRun() {
		l.addHostsToLiveJob(ctx, j)
		defer l.restorePool(j)
	}
	details, err := l.submitter.PlanSubmit(ctx, j)
	if err != nil {
		return nil, err
	}
	plan := NewPlan(j, details)
	l.warnOfIgnoredSettings(ctx, j, plan)
	plan.Superseded = l.earlier.superseded
	if plan.Action == Join && slices.Contains(l.ownIDs, plan.LiveJob) {
		plan.Action = TakeOver
	}
	return plan, nil
}

func (l *Launch) addHostsToLiveJob(ctx context.Context, j *submit.Job) {
	hostAdder{launcher: l.launcher, session: l.Session, submitter: l.submitter, hosts: l.hosts}.addToLiveJob(ctx, j)
}

// restorePool follows addHostsToLiveJob and a plan: a job that is submitted after all runs on its own list.
func (l *Launch) restorePool(j *submit.Job) {
	if j.Target().GetSharesHosts() {
		j.PlaceInPool(j.Target().GetName())
	}
}

// Preview is Plan for one of several jobs that SubmitAll will submit. It knows nothing of the jobs before that one.
func (l *Launch) Preview(ctx context.Context, j *submit.Job) (*Plan, error) {
	if !j.Reuses() {
		return NewPlan(j, nil), nil
	}
	details, err := l.submitter.Plan(ctx, j)
	if err != nil {
		return nil, err
	}
	plan := NewPlan(j, details)
	plan.Action = Submit
	if j != l.Jobs[0] && len(j.Spec.GetDependsOn()) > 0 {
		plan.Warnings = slices.DeleteFunc(plan.Warnings, isAboutDependency)
	}
	return plan, nil
}

// warnOfIgnoredSettings names what j asks for, and the job that it joins does otherwise.
func (l *Launch) warnOfIgnoredSettings(ctx context.Context, j *submit.Job, plan *Plan) {
	if plan.Action == Submit {
		return
	}
	id := plan.LiveJob
	keys := slices.DeleteFunc(slices.Clone(plan.IgnoredSettings), func(key string) bool { return key == "notify" }) // see below
	if len(keys) > 0 {
		text := fmt.Sprintf("job %s keeps the settings that it was submitted with, not this run's: %s", id, strings.Join(keys, ", "))
		j.AddUnstoredWarnings(finding.JoinedJobDiffers.New(id, text, "keys", strings.Join(keys, ",")))
	}
	if len(j.Spec.GetNotify()) == 0 {
		return
	}
	joined, _ := l.Session.Job(ctx, client.Ref{ID: id}) // following it reports the error
	for _, ask := range j.Spec.GetNotify() {
		if !slices.ContainsFunc(joined.GetSpec().GetNotify(), func(n *volleyv1.Notify) bool { return proto.Equal(n, ask) }) {
			text := fmt.Sprintf("notify %s is ignored: job %s keeps the notifications that it was submitted with", ask.GetTo(), id)
			j.AddUnstoredWarnings(finding.JoinedJobDiffers.NewWithRemedy(id, text, "", "keys", "notify"))
		}
	}
}

func (l *Launch) releaseSubmitLock() {
	if l.unlockSubmit != nil {
		l.unlockSubmit()
		l.unlockSubmit = nil
	}
}

// Start carries out the last plan. Once it has begun to submit, it ignores the end of ctx.
func (l *Launch) Start(ctx context.Context, plan *Plan) (Started, error) {
	defer l.releaseSubmitLock()
	j := l.Jobs[0]
	finding.AddToSpec(j.Spec, plan.ownWarnings...)
	started := Started{JobID: plan.LiveJob, Action: plan.Action}
	switch plan.Action {
	case Join, TakeOver:
		j.NoteTableChanged()
	default:
		if err := l.submitter.SubmitPlanned(ctx, j); err != nil {
			return Started{}, err
		}
		started = startedBy(j.Response, plan)
	}
	if started.Action == Submit {
		l.addOwnJob(started.JobID)
		observer := l.launcher.Observer
		l.feeder.start(ctx, submit.RangeAdder{
			Client: l.Session.Client, Job: j, HasWork: plan.Reused < plan.Total, OnNote: observer.OnNote, OnWarnings: observer.OnWarnings,
		})
	}
	if m := j.Spec.GetSpace().GetMap(); m.GetData().GetUnits() != nil && m.GetFormat() == volleyv1.MapFormat_MAP_FORMAT_FILES {
		started.MayLackRecords = started.Action != Submit
	}
	if started.Action == TakeOver {
		started.HadFailures = l.earlier.kept.GetCounts().GetFailed() > 0
	}
	isLineInFolder := l.request.Source.Line != nil && j.Spec.GetWorkdir() != "" && l.Session.IsLocal()
	if isLineInFolder {
		l.scripts.locks = lineLocksOf(l.Session.Dir())
	}
	if started.IsOwn() && (l.request.Script != nil || isLineInFolder) {
		_ = l.scripts.holdJob(ctx, l.Session.Client, started.JobID) // the job runs all the same
	}
	l.warnOfInheritedSettings(j.Spec)
	return started, nil
}

// joinRunningWork gives each job that joins a live one its Response. It returns the others. Their
// warnings are held back if the user has given a key, since the live job may be that of the key.
func (l *Launch) joinRunningWork(ctx context.Context) (toSubmit []*submit.Job, warnings map[*submit.Job]*volleyv1.Finding) {
	warnings = map[*submit.Job]*volleyv1.Finding{}
	hasUsersKey := l.request.Source.Key != "" && l.request.Script == nil // the Python package makes one up for each call
	for i, newest := range findLiveJobsOfNames(ctx, l.Session.Client, l.Jobs) {
		j := l.Jobs[i]
		if newest != nil {
			mayAwaitNewJob := len(toSubmit) > 0 && len(j.Spec.GetDependsOn()) > 0
			warning := l.joinLiveJob(ctx, j, newest, hasUsersKey || mayAwaitNewJob)
			if hasUsersKey {
				finding.AddToSpec(j.Spec, warning)
				warnings[j] = warning
			} else {
				j.AddWarnings(warning)
			}
		}
		if j.Response == nil {
			toSubmit = append(toSubmit, j)
		}
	}
	return toSubmit, warnings
}

// joinLiveJob sets the job's Response if runningWork decides that it joins.
func (l *Launch) joinLiveJob(ctx context.Context, j *submit.Job, newest *volleyv1.Job, needsOwnJob bool) (warning *volleyv1.Finding) {
	if !needsOwnJob {
		l.addHostsToLiveJob(ctx, j)
		defer l.restorePool(j)
	}
	plan := planBesideLiveJob(ctx, l.submitter, j, newest)
	joins, warning := runningWork{plan: plan, reuses: j.Reuses(), needsOwnJob: needsOwnJob}.decideOnJoining()
	if !joins {
		return warning
	}
	live, err := l.Session.Job(ctx, client.Ref{ID: plan.LiveJob})
	if err != nil {
		return nil // the submit reports a lasting error
	}
	j.Response = &volleyv1.SubmitJobResponse{JobId: plan.LiveJob, Existed: true, Job: live.GetJob()}
	l.launcher.Observer.OnNote("job " + plan.LiveJob + " is already doing this work, so no other is submitted")
	if live.GetJob().GetCounts().GetFailed() > 0 {
		j.AddUnstoredWarnings(finding.JoinedJobDiffers.NewWithRemedy(plan.LiveJob, "the failed tasks of job "+plan.LiveJob+" do not run again", "repeat this command when it has ended"))
	}
	return nil
}

// SubmitAll submits or joins the jobs until one is refused, and returns those that have a job. Flows start at once, since
// their times would otherwise pass unnoticed, and so do jobs with `submit.start` and all that a script submits.
func (l *Launch) SubmitAll(ctx context.Context) (submitted []*submit.Job, refusal error) {
	if slices.ContainsFunc(l.Jobs, (*submit.Job).Reuses) {
		unlock, err := l.Session.LockSubmit(ctx)
		if err != nil {
			return nil, err
		}
		defer unlock()
	}
	toSubmit, warnings := l.joinRunningWork(ctx)
	if err := l.launcher.CheckWarnings(l.Jobs...); err != nil {
		return nil, err
	}
	refusal = l.submitter.Submit(ctx, toSubmit...)
	var started []string
	for _, j := range l.Jobs {
		if j.Response == nil {
			continue
		}
		submitted = append(submitted, j)
		if isNew := !j.Response.GetExisted() && !j.Response.GetRepaired(); isNew {
			j.AddUnstoredWarnings(warnings[j])
			j.Findings = finding.Unite(j.Findings, j.Response.GetJob().GetWarnings()) // those of its plan
		}
		if j.Response.GetExisted() && !client.Terminal(j.Response.GetJob().GetState()) {
			j.AddUnstoredWarnings(renewal.Once(ctx, l.Session.Client, j.Response.GetJobId())...)
		}
		switch job := j.Response.GetJob(); {
		case client.Terminal(job.GetState()):
		case l.staysHere() || !namesPool(j.Spec):
			refusal = cmp.Or(refusal, l.Session.StartJob(job.GetId(), listPools(j.Spec)...))
			started = append(started, job.GetId())
		case job.GetFlow():
			started = append(started, job.GetId())
		}
	}
	l.ShowWarnings()
	if l.request.Detached != nil {
		l.startedIDs = started
	} else {
		l.Session.ContinueOnClose(started...)
	}
	if l.request.Script != nil {
		l.Session.ContinueAllOnClose(ctx)
	}
	if len(submitted) > 0 && !l.Session.LacksWorker() {
		l.warnOfInheritedSettings(submitted[0].Spec)
	}
	return submitted, refusal
}

// Detach must follow SubmitAll, and does nothing without Request.Detached. It leaves the jobs running, and replaces
// Session. A job that no machine can ever run is ended, as by a command that follows it, and is a NeverStartsError.
func (l *Launch) Detach(ctx context.Context) (err error) {
	if l.request.Detached == nil {
		return nil
	}
	before := l.Session
	l.Session, err = before.ContinueNow(context.WithoutCancel(ctx), *l.request.Detached, l.startedIDs...)
	if err != nil {
		return err
	}
	for _, j := range l.Jobs {
		hasKnownMachines := l.target != nil || l.Session.KeepsTasksHere()
		if j.Response == nil || j.Response.GetExisted() || !hasKnownMachines {
			continue
		}
		id := j.Response.GetJobId()
		if refusal := endIfNeverStarts(ctx, l.Session, id, chooseStartPatience(j)); refusal != nil {
			err = errors.Join(err, refusal)
			l.startedIDs = slices.DeleteFunc(l.startedIDs, func(other string) bool { return other == id })
		}
	}
	if l.Session != before {
		l.Session.AnnounceOnClose(l.startedIDs...)
	}
	return err
}

// BuildsOnHosts reports whether each host may have to build the first job's environment, after the submit.
func (l *Launch) BuildsOnHosts() bool {
	return l.hosts != nil && !l.hosts.IsLoginNode && l.Jobs[0].Spec.GetEnvironment() != nil
}

func (l *Launch) warnOfInheritedSettings(spec *volleyv1.JobSpec) {
	if !namesPool(spec) {
		l.Session.WarnOfInheritedSettings(spec)
	}
}

// PlaceForWait is Place for a command that waits for stored jobs. Wrong names are left for the caller to report.
func (l *Launch) PlaceForWait(ctx context.Context, names []string) (err error) {
	// This comes before their tasks start, and in time to keep the machines of a killed run.
	claim := func(ctx context.Context, c *client.Client) error {
		dir, _ := l.launcher.Opener.FindDir(false) // it is open
		for _, name := range names {
			if ref, err := c.Resolve(ctx, name); err == nil {
				_ = l.claimJob(ctx, c, dir, l.findJobToAwait(ctx, c, ref.ID))
			}
		}
		endKilledLines(ctx, c, dir, l.launcher.Observer.OnNote)
		return nil
	}
	l.Session, err = l.launcher.Opener.Open(ctx, folder.Needs{Worker: l.request.Worker, OwnJobs: &l.ownJobs, Before: claim})
	return err
}

// Join makes sure that stored jobs can run, and returns the id to follow for each: that of its run's last attempt.
func (l *Launch) Join(ctx context.Context, ids []string) ([]string, error) {
	const callsAtOnce = 64
	l.ownIDs = make([]string, len(ids))
	var calls errgroup.Group
	calls.SetLimit(callsAtOnce)
	for i, id := range ids {
		calls.Go(func() error {
			l.ownIDs[i] = l.findJobToAwait(ctx, l.Session.Client, id)
			return nil
		})
	}
	_ = calls.Wait() // they return no errors
	for i, id := range l.ownIDs {
		if id != ids[i] {
			l.launcher.Observer.OnNote(fmt.Sprintf("job %s was continued by job %s, which takes its place", ids[i], id))
		}
		if err := l.Session.PlaceForJob(ctx, id, false); err != nil {
			return nil, err
		}
	}
	if !l.Session.IsLocal() {
		return l.ownIDs, nil
	}
	for _, id := range l.ownIDs {
		if err := l.claimJob(ctx, l.Session.Client, l.Session.Dir(), id); err != nil {
			return nil, err
		}
	}
	endKilledLines(ctx, l.Session.Client, l.Session.Dir(), l.launcher.Observer.OnNote)
	return l.ownIDs, nil
}

// findJobToAwait leaves a script's job as it is: its Job takes the new id in its rerun.
func (l *Launch) findJobToAwait(ctx context.Context, c *client.Client, id string) string {
	if l.request.Script != nil {
		return id
	}
	return findAttemptToAwait(ctx, c, id)
}

// claimJob does for an unfinished job of the folder what Place does for a new one.
func (l *Launch) claimJob(ctx context.Context, c *client.Client, dir, id string) error {
	reviveKilledLine(dir, id)
	d, err := c.Job(ctx, client.Ref{ID: id})
	if err != nil || client.Terminal(d.GetJob().GetState()) {
		return err
	}
	if l.request.Script == nil && !folder.IsStarted(dir, id) { // a script that stops waiting leaves the tasks running
		l.ownJobs.Add(id)
	}
	folder.MarkFollowed(dir, d.GetJob().GetName())
	if l.Session != nil {
		l.warnOfInheritedSettings(d.GetSpec())
	}
	return l.machines.Hold(ctx, dir, d.GetSpec())
}

// Closing lets a command act while its launch closes. Both fields are required.
type Closing struct {
	// OnEndingMachines is called before a wait for machines, which goes on after an interrupt.
	OnEndingMachines func()
	// OnWaitForOthers is called before a wait for the tasks of other commands, which may be long.
	OnWaitForOthers func()
}

// Close takes the command's error. It replaces that with its root cause, or sets it to the error of closing.
func (l *Launch) Close(ctx context.Context, err *error, closing Closing) {
	*err = cmp.Or(l.feeder.stop(), *err)
	l.ShowWarnings()
	l.releaseSubmitLock()
	if l.Session != nil {
		l.endMachines(context.WithoutCancel(ctx), closing)
		l.Session.HandOver(ctx, l.ownIDs, closing.OnWaitForOthers)
		if l.request.Script != nil && l.Session.RunsTasks() {
			l.Session.ContinueAllOnClose(ctx)
		}
		l.Session.CloseWithError(err)
	}
	l.scripts.releaseJob(*err)
	for _, j := range l.Jobs {
		j.Close()
	}
	if from := l.request.Source; from != nil && from.Stdin != "" {
		_ = os.Remove(from.Stdin)
	}
}

func (l *Launch) endMachines(ctx context.Context, closing Closing) {
	if wasHeld := l.machines.Release(); !wasHeld {
		return
	}
	closing.OnEndingMachines()
	l.Session.NeedNoWorker()
	if err := l.Session.AwaitEndOfMachines(ctx); err != nil {
		l.launcher.Observer.OnWarnings(finding.MachinesNotEnded.New("", err.Error()))
	}
	if line := l.bill.ReadTotal(ctx, l.Session.Client); line != "" {
		l.launcher.Observer.OnNote(strings.TrimSuffix(line, "\n"))
	}
}
