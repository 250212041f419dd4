// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// Explain says why a job, or one task of it, is in its state: one reason, with numbers, and what
// would change it. It reads the same state as Plan and tests in the same order, so that the two
// cannot disagree.
func Explain(s *state.State, j *state.Job, task *uint64) *volleyv1.ExplainJobResponse {
	return ExplainWith(s, j, task, Hints{})
}

// ExplainWith is Explain with facts that the state does not record.
func ExplainWith(s *state.State, j *state.Job, task *uint64, h Hints) *volleyv1.ExplainJobResponse {
	if j.IsCompanion() && !j.Terminal() {
		return explainCompanion(s, j, j.State())
	}
	if c := s.LiveCompanion(j); c != nil && task == nil && (j.TasksEnded() || tableWrittenBy(s, c) == "") {
		return explainCompanion(s, c, j.State())
	}
	r := explainState(s, j, task, h)
	if isKeptWaiting(j, task, r.GetState()) {
		return r
	}
	explainPreemption(s, s.Quotas().NextPool(j), task, h, r)
	if j.Ready() > 0 && (task == nil || r.GetState() == volleyv1.JobState_JOB_STATE_RUNNABLE) {
		waiting := cmp.Or(s.FirstWaitingPoint(j), j)
		r.BlockCause = BlockCauseOf(s, waiting)
		explainMachines(s, waiting, "job "+j.IDString(), r)
		explainSharedHosts(s, waiting, "job "+j.IDString(), max(h.Now, s.Now()), r)
	}
	return r
}

// explainState is ExplainWith without preemption.
func explainState(s *state.State, j *state.Job, task *uint64, h Hints) *volleyv1.ExplainJobResponse {
	r := &volleyv1.ExplainJobResponse{State: j.State(), Tier: volleyv1.WaitTier_WAIT_TIER_NONE}
	what := "job " + j.IDString()
	if task != nil {
		r.State = j.TaskState(s, *task)
		what = fmt.Sprintf("task %s:%d", j.IDString(), j.IndexAt(*task))
	}
	if task == nil && j.Counts().GetFailed() > 0 {
		r.Failures = j.Failures() // even while the job runs: it may be worth stopping
	}
	if task == nil && j.FatalWarning() != nil {
		r.Reason = what + " has failed: " + finding.DescribeError(j.FatalWarning())
		r.Remedy = "remove the cause or allow it, and run the job again; its tasks have kept their results"
		return r
	}
	if isKeptWaiting(j, task, r.State) {
		explainKeptWaiting(j, task, what, max(h.Now, s.Now()), r)
		return r
	}
	if j.MultiNode() != nil {
		explainMultiNode(s, j, task, h, r)
		explainFailedDependency(s, j, task, what, r)
		return r
	}
	if (r.State == volleyv1.JobState_JOB_STATE_RUNNABLE || r.State == volleyv1.JobState_JOB_STATE_STARTING) && j.Proto().GetCancelled() {
		r.Tier = volleyv1.WaitTier_WAIT_TIER_DISPATCHING
		r.Reason = what + " was cancelled, which its node has not confirmed yet; until then it may still start there"
		return r
	}
	if c := j.Counts(); task == nil && j.AwaitsRecords() && c.Succeeded+c.Failed == j.Size {
		r.Reason = what + " waits while its rows are searched for new records"
		if state.LacksUnits(j) {
			r.Reason = what + " waits while its script lists the source; if that script has ended, run it again"
		}
		return r
	}
	switch r.State {
	case volleyv1.JobState_JOB_STATE_SUCCEEDED:
		r.Reason = what + " has succeeded"
	case volleyv1.JobState_JOB_STATE_FAILED:
		explainFailure(s, j, task, what, r)
		explainFailedDependency(s, j, task, what, r)
	case volleyv1.JobState_JOB_STATE_PENDING:
		if j.CountPostponed(task) > 0 {
			r.Tier, r.Reason = volleyv1.WaitTier_WAIT_TIER_LIMIT, what+" is postponed"
			break
		}
		undrawn := state.TasksWithoutPoint(j)
		if undrawn.Count > 0 && j.UnsatisfiedDependencies() == 0 && !j.IsDeferred() && (task == nil || *task >= undrawn.First) {
			r.Tier = volleyv1.WaitTier_WAIT_TIER_DEPENDENCY
			r.Reason = fmt.Sprintf("%s waits for a point, which %s draws from the results so far; %d of %d tasks have theirs",
				what, sharding.SamplerName(j.Spec.GetSpace().GetSweep().GetSampler()), undrawn.First, j.Size)
			break
		}
		explainDependencies(s, j, task, what, r)
	case volleyv1.JobState_JOB_STATE_STARTING:
		r.Tier = volleyv1.WaitTier_WAIT_TIER_DISPATCHING
		r.Reason = what + " is assigned to a worker, which starts it when its files are ready and other tasks leave room"
		explainLimit(what, h, r)
	case volleyv1.JobState_JOB_STATE_RUNNING:
		r.Reason = what + " is running"
		if task == nil && j.Array {
			explainArray(s, j, what, h, r)
		}
		explainRequests(h, r)
	default:
		if j.Queued() {
			explainQueued(s, j, what, r)
			break
		}
		// If it waits for a limit, more room would only make more tasks wait for that.
		if !j.WaitsForPermits() || !explainLimit(what, h, r) {
			explainRunnable(s, j, what, "waits", h, r)
		}
	}
	if i := uint64(0); task != nil || !j.Array {
		if task != nil {
			i = *task
		}
		if j.Requeued(i) {
			r.Reason += "; its last attempt was requeued after a checkpoint"
		}
	}
	return r
}

// explainQueued explains a job that waits on a worker for the slot of another.
func explainQueued(s *state.State, j *state.Job, what string, r *volleyv1.ExplainJobResponse) {
	l := s.Lease(j.FirstLease())
	ahead := uint64(1)
	for l.SlotQueue().Queued()[ahead-1] != l {
		ahead++
	}
	r.Tier = volleyv1.WaitTier_WAIT_TIER_DISPATCHING
	r.Reason = fmt.Sprintf("%s is queued on node %s behind %s; it moves if that takes long", what, s.Worker(l.Worker).Name(), plural(ahead, "short job"))
}

// explainLimit explains a wait for a limit, and reports whether there is one.
func explainLimit(what string, h Hints, r *volleyv1.ExplainJobResponse) bool {
	if h.Limit == nil {
		return false
	}
	r.Tier, r.Remedy = volleyv1.WaitTier_WAIT_TIER_LIMIT, h.Limit.Remedy
	r.Reason = what + " waits for " + h.Limit.What
	return true
}

// explainRequests adds that running tasks wait for permits, if they do.
func explainRequests(h Hints, r *volleyv1.ExplainJobResponse) {
	if h.Requests == nil {
		return
	}
	r.Reason += "; " + h.Requests.What
	if h.Requests.Long {
		r.Tier, r.Remedy = volleyv1.WaitTier_WAIT_TIER_LIMIT, h.Requests.Remedy
		r.AtOwnConcurrency = false
	}
	if r.Remedy == "" {
		r.Remedy = h.Requests.Remedy
	}
}

// explainArray explains why the remaining tasks of a running array wait.
func explainArray(s *state.State, j *state.Job, what string, h Hints, r *volleyv1.ExplainJobResponse) {
	c := j.Counts()
	r.Reason = fmt.Sprintf("%s is under way: %d of %s %s ended, %d %s running", what, c.Succeeded+c.Failed, plural(j.Size, "task"),
		verb(c.Succeeded+c.Failed, "has", "have"), c.Running, verb(c.Running, "is", "are"))
	if c.Starting > 0 && h.Limit != nil {
		// More room would only make more tasks wait for the limit.
		r.Tier, r.Remedy = volleyv1.WaitTier_WAIT_TIER_LIMIT, h.Limit.Remedy
		r.Reason += fmt.Sprintf("; %s %s for %s", plural(c.Starting+c.Runnable, "task"), verb(c.Starting+c.Runnable, "waits", "wait"), h.Limit.What)
		return
	}
	if c.Starting > 0 {
		r.Reason += fmt.Sprintf(", %d %s assigned to a node", c.Starting, verb(c.Starting, "is", "are"))
	}
	if n := c.Pending - j.CountPostponed(nil); n > 0 {
		r.Reason += fmt.Sprintf(", %d %s for other tasks", n, verb(n, "waits", "wait"))
	}
	if c.Runnable == 0 || h.TasksWait && j.WaitsForPermits() || h.Requests != nil && (h.Requests.Long || j.ConcurrencyLeft() == 0) { // more room would not help
		return
	}
	var rest volleyv1.ExplainJobResponse
	what = fmt.Sprintf("the other %d tasks", c.Runnable)
	if c.Runnable == 1 {
		what = "the other task"
	}
	explainRunnable(s, j, what, verb(c.Runnable, "waits", "wait"), h, &rest)
	r.Tier, r.Remedy, r.Turn = rest.Tier, rest.Remedy, rest.Turn
	r.AtOwnConcurrency = rest.AtOwnConcurrency
	r.Reason += "; " + rest.Reason
}

// rerunTarget returns the id that `volley rerun` takes for a job: a step runs again only with its flow.
func rerunTarget(j *state.Job) string {
	return strconv.FormatUint(cmp.Or(j.Spec.GetStepOf().GetJob(), j.ID), 10)
}

// fixAdvice says how to run a corrected version of a job. failures come most first, and may be nil.
func fixAdvice(spec *volleyv1.JobSpec, failures []*volleyv1.FailureGroup) string {
	switch {
	case spec.GetOrigin().GetDefinition() != "":
		return "register a fixed job definition and submit it again"
	case len(failures) == 0:
	case isErrorOfProgram(failures[0]):
		return "fix the program or its input and run it again"
	case spec.GetProvenance().GetJobFile() != "":
		return "fix the job file and run it again"
	}
	return "fix the cause and run it again"
}

// isErrorOfProgram reports whether tasks have ended by themselves, and not at one of the job's limits.
func isErrorOfProgram(g *volleyv1.FailureGroup) bool {
	return g.ExitCode != nil && cmp.Or(g.GetStatusReason(), why.Exited) == why.Exited && !why.IsAtLimit(g.GetReason())
}

func explainFailure(s *state.State, j *state.Job, task *uint64, what string, r *volleyv1.ExplainJobResponse) {
	// rerun uses the files as they were submitted, so a fix needs a new run of the job file.
	again := fmt.Sprintf("%s, or repeat this job unchanged with `volley rerun %s --failed`", fixAdvice(j.Spec, r.Failures), rerunTarget(j))
	if p := j.Proto(); task == nil && p.GetCancelled() {
		explainStop(p, what, r)
		r.Remedy = fmt.Sprintf("run the remaining tasks with `volley rerun %s --failed`", rerunTarget(j))
		if state.LacksUnits(j) {
			r.Remedy = "its source was not listed to its end: run its script again, which reuses what is done"
		}
		return
	}
	if task == nil && j.CompanionError() != "" {
		r.Reason = what + " has failed: " + j.CompanionError()
		r.Remedy = fmt.Sprintf("remove the cause, then `volley rerun %s`; what is done does not run again", rerunTarget(j))
		return
	}
	if task == nil {
		r.Reason = fmt.Sprintf("%s has failed: %d of %d tasks failed", what, j.Counts().GetFailed(), j.Size)
		if !j.Array {
			r.Reason = what + " has failed"
		}
		if c := j.RecordCounts(); c != nil && j.Counts().GetFailed() == 0 {
			r.Reason = fmt.Sprintf("%s has failed: %d of %d records failed", what, c.GetFailed(), c.GetTotal())
			again = fmt.Sprintf("see their errors with `volley results %s`; then %s", j.IDString(), again)
		}
		if len(r.Failures) == 0 {
			r.Remedy = again
			return
		}
		g := r.Failures[0]
		text := why.Full(g.ExitCode, g.Reason, g.StatusReason)
		switch {
		case !j.Array, g.GetCount() == j.Counts().GetFailed():
			r.Reason += ": " + text
		default:
			r.Reason += ", mostly with: " + text
		}
		r.Remedy = again
		switch example, ok := firstExample(j, g); {
		case !ok:
		case g.ExitCode != nil:
			r.Remedy = fmt.Sprintf("look at the output with `volley logs %s`; then %s", example, again)
		case j.Array:
			r.Remedy = fmt.Sprintf("look at one with `volley show %s`; then %s", example, again)
		}
		return
	}
	c := s.Task(j, *task)
	r.Reason, r.Remedy = what+" has failed: "+why.Plain(c.GetStatusReason()), again
	if n := len(c.GetAttempts()); n > 0 {
		a := c.GetAttempts()[n-1]
		r.Reason = what + " has failed: " + why.Full(a.ExitCode, a.GetReason(), a.GetStatusReason())
		if n > 1 {
			r.Reason = fmt.Sprintf("%s has failed after %d attempts: %s", what, n, why.Full(a.ExitCode, a.GetReason(), a.GetStatusReason()))
		}
		// An attempt without an exit code may never have run, and then has no logs.
		if a.ExitCode != nil {
			r.Remedy = fmt.Sprintf("look at the output with `volley logs %s:%d`; then %s", j.IDString(), c.GetIndex(), again)
		}
	}
}

// explainStop says how far a job had come that a user or a later run stopped. Tasks that were
// stopped with it, or had just lost their node, did not fail by themselves; if there are no others,
// no failures are listed.
func explainStop(p *volleyv1.Job, what string, r *volleyv1.ExplainJobResponse) {
	var failed uint64
	for _, g := range r.Failures {
		if g.GetStatusReason() != p.GetStatusReason() && !why.IsHost(g.GetStatusReason()) {
			failed += g.GetCount()
		}
	}
	if r.Reason = what + " was stopped"; p.GetCancelledBy() != "" {
		r.Reason += " by " + p.GetCancelledBy()
	}
	r.Reason += " (" + why.Plain(p.GetStatusReason()) + ")"
	if p.GetArray() {
		r.Reason += fmt.Sprintf(": %d of %s had succeeded", p.GetCounts().GetSucceeded(), plural(p.GetSize(), "task"))
	}
	switch {
	case failed == 0:
		r.Failures = nil
	case p.GetArray():
		r.Reason += fmt.Sprintf(", %d had failed", failed)
	}
}

// firstExample returns the id of a task of the group, as commands accept it.
func firstExample(j *state.Job, g *volleyv1.FailureGroup) (string, bool) {
	switch {
	case !j.Array:
		return j.IDString(), true
	case len(g.GetExamples()) == 0:
		return "", false
	}
	return fmt.Sprintf("%s:%d", j.IDString(), g.GetExamples()[0]), true
}

func explainDependencies(s *state.State, j *state.Job, task *uint64, what string, r *volleyv1.ExplainJobResponse) {
	r.Tier = volleyv1.WaitTier_WAIT_TIER_DEPENDENCY
	var waits []string
	for n, d := range j.Depends() {
		dep := s.Job(d.GetJob())
		switch {
		case d.GetJob() == 0:
			if task != nil && *task > 0 {
				waits = append(waits, fmt.Sprintf("task %s:%d (SEQUENTIAL)", j.IDString(), j.IndexAt(*task-1)))
			}
		case dep == nil || j.Satisfied(n):
		case d.GetType() == volleyv1.DependencyType_DEPENDENCY_TYPE_N_TO_N && task != nil:
			if st := dep.TaskState(s, *task); st != volleyv1.JobState_JOB_STATE_SUCCEEDED {
				waits = append(waits, fmt.Sprintf("task %s:%d, which is %s (N_TO_N)", dep.IDString(), dep.IndexAt(*task), stateName(st)))
			}
		case d.GetHasNewerType():
			waits = append(waits, describeAwaitedEvent(s, dependency{dep, d.Index}, d.GetType()))
		case d.Index != nil:
			waits = append(waits, fmt.Sprintf("task %s:%d, which is %s", dep.IDString(), dep.IndexAt(d.GetIndex()), stateName(dep.TaskState(s, d.GetIndex()))))
		default:
			c := dep.Counts()
			waits = append(waits, fmt.Sprintf("job %s (%s), which is %s with %d of %d tasks ended",
				dep.IDString(), dep.Name(), stateName(dep.State()), c.Succeeded+c.Failed, dep.Size))
		}
	}
	if len(waits) == 0 {
		r.Reason = what + " waits for tasks of its own job"
		return
	}
	if len(waits) > maxNamedDependencies && j.Spec.GetBatchScript() != nil {
		waits = append(waits[:maxNamedDependencies], fmt.Sprintf("%d more", len(waits)-maxNamedDependencies))
	}
	r.Reason = what + " waits for " + strings.Join(waits, " and ")
	if j.Spec.GetDeferred().GetRecords() != nil {
		r.Reason += "; then it reads its records"
	}
	if j.Spec.GetDeferred().GetBestPoints() > 0 {
		r.Reason += "; then it takes the best points"
	}
}

func explainRunnable(s *state.State, j *state.Job, what, waits string, h Hints, r *volleyv1.ExplainJobResponse) {
	if j.Spec.GetMultiNode() != nil {
		explainWaitingPoints(s, j, what, waits, h, r)
		return
	}
	if s.Sites().IsWaiting(j) && s.ReadyWorkers() > 0 {
		r.Tier = volleyv1.WaitTier_WAIT_TIER_LIMIT
		r.Reason = fmt.Sprintf("%s %s: a record starts when its site is about to have a permit", what, waits)
		r.Remedy = "`volley limit list` shows the rate of each site; robots.txt may ask for less"
		return
	}
	explainInPools(s, j, what, waits, r, func(j *state.Job, what string, r *volleyv1.ExplainJobResponse) {
		explainRunnableInPool(s, j, what, waits, h, r)
	})
}

func explainConcurrency(j *state.Job, what, waits string, r *volleyv1.ExplainJobResponse) {
	r.Tier = volleyv1.WaitTier_WAIT_TIER_LIMIT
	if j.OwnConcurrency() == 0 {
		r.Reason = fmt.Sprintf("%s %s: Volley runs %d at once, and adds more while the job's limit has room and that makes it faster", what, waits, j.Concurrency())
		r.Remedy = fmt.Sprintf("`volley update %d -j N` sets another number", j.ID)
		return
	}
	r.Reason = fmt.Sprintf("%s %s: the job's own `concurrency: %d` is used up", what, waits, j.Concurrency())
	r.Remedy = "raise `concurrency` in the job file"
	if j.Concurrency() != j.Spec.GetConcurrency() {
		r.Remedy = fmt.Sprintf("raise it with `volley update %d -j N`", j.ID)
	}
	r.AtOwnConcurrency = true
}

func explainRunnableInPool(s *state.State, j *state.Job, what, waits string, h Hints, r *volleyv1.ExplainJobResponse) {
	need, now := formatNeeds(j), max(h.Now, s.Now())
	n := surveyNodes(s, j)
	ready, drained, could, best := n.ready, n.drained, n.largeEnough, n.best
	switch {
	case ready == 0 && len(n.closed) > 0:
		n.explainWaitForClosed(what, waits, r)
	case ready == 0 && drained > 0:
		r.Tier = volleyv1.WaitTier_WAIT_TIER_NO_WORKERS
		r.Reason = fmt.Sprintf("%s %s: %s %s drained, and no other is connected", what, waits, plural(uint64(drained), "node"), verb(uint64(drained), "is", "are"))
		r.Remedy = "take one back with `volley node resume`, or start another with `volley worker`"
	case ready == 0 && slices.ContainsFunc(s.Workers(), func(w *state.Worker) bool { return w.Fault() != "" }):
		r.Tier = volleyv1.WaitTier_WAIT_TIER_NO_WORKERS
		r.Reason = fmt.Sprintf("%s %s: no node takes work, and the closed ones could not run it", what, waits)
		r.Remedy = "see `volley nodes`"
	case ready == 0:
		r.Tier = volleyv1.WaitTier_WAIT_TIER_NO_WORKERS
		r.Reason = fmt.Sprintf("%s %s: no worker is connected", what, waits)
		r.Remedy = "start one with `volley worker`"
	case could == 0 && n.endingSoon > 0:
		n.explainEndingTooSoon(j, what, waits, now, r)
	case could == 0 && n.explainNoFit(s, j, what, waits, r):
		n.explainRefusals(r)
	case could == 0:
		r.Tier = volleyv1.WaitTier_WAIT_TIER_MISCONFIGURED
		if j.Place.ChosenPool() != "" {
			ready = n.matching
		}
		nodes := fmt.Sprintf("the largest of %d nodes", ready)
		if ready == 1 {
			nodes = "the only node"
		}
		nodes += formatChosenPool(j)
		r.Reason = fmt.Sprintf("%s can never start: each task needs %s; %s, %s, has %s", what, need, nodes, best.Name(), formatCapacity(best.Capacity))
		r.Remedy = "ask for less under `resources`, or add a larger node"
		if j.Shape.GPU > 0 && !best.HasDevices() {
			r.Remedy = "remove `gpu` from `resources` or --gpus from the line, or add a node with GPUs, as with --on ssh:HOST; only NVIDIA's are detected, and `volley worker --gpus N` offers those of AMD or Apple"
		}
		n.explainRefusals(r)
	case explainDiskPause(s, j, what+" "+waits, now, r):
	case explainQuota(s, j, what, waits, r):
	case j.ConcurrencyLeft() == 0:
		explainConcurrency(j, what, waits, r)
	default:
		if findWorkAhead(s, j).explain(what+" "+waits, r) || explainRoomOfLender(s, j, what+" "+waits, r) {
			return
		}
		r.Tier = volleyv1.WaitTier_WAIT_TIER_CAPACITY
		nodes := fmt.Sprintf("%d nodes are large enough, the freest", could)
		switch {
		case could == 1 && ready == 1:
			nodes = "the only node"
		case could == 1:
			nodes = "the only node that is large enough"
			if n.endingSoon > 0 {
				nodes += " and stays"
			}
		}
		r.Reason = fmt.Sprintf("%s %s for room: each task needs %s; %s, %s, has %s",
			what, waits, need, nodes, best.Name(), n.formatFree(j, n.formatNextRoom(s, j)))
		r.Remedy = "wait for running tasks to end, or add a node"
		n.explainExcluded(s, j, r)
		if n.endingSoon > 0 {
			r.Reason += "; " + formatTimeLeft(n.lastToEnd, j, now)
		}
	}
}

// Hints holds what an explanation needs and the state does not record.
type Hints struct {
	// MultiNodeReady reports whether the worker of a lease is ready to start all its ranks. Nil:
	// unknown.
	MultiNodeReady func(lease uint64) bool
	// Limit is the limit for which granted tasks of the job wait. Nil: none.
	Limit *LimitWait
	// Requests is the limit for which running tasks wait after asking for permits themselves. Nil:
	// none.
	Requests *LimitWait
	// TasksWait: the caller adds for what tasks of the job wait on their workers.
	TasksWait bool
	// Now is the time in Unix milliseconds, where it is known to be later than that of
	// the last entry.
	Now int64
}

// LimitWait describes a limit for whose permits a job waits.
type LimitWait struct {
	// What is waited for, as in "limit hub: 5/1s, next in 200ms".
	What string
	// Remedy is what would change it.
	Remedy string
	// Long: the next permit is so far off that it is the reason why nothing happens.
	Long bool
}
