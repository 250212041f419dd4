// SPDX-License-Identifier: Apache-2.0

package api

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/volley-batch/volley/coordinator/dispatch"
	"github.com/volley-batch/volley/coordinator/internal/flows"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/internal/taskwaits"
	"github.com/volley-batch/volley/coordinator/scheduler"
	"github.com/volley-batch/volley/coordinator/starttime"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/cluster/secret"
	"github.com/volley-batch/volley/internal/job/reads"
	"github.com/volley-batch/volley/internal/job/startrate"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// explainer serves ExplainJob. It adds to the scheduler's explanation what is
// not in the state: waits for permits, images, idle GPUs, the waits that workers
// report, and the estimate of the start.
type explainer struct {
	engine   Engine
	workers  Workers
	images   *dispatch.Images
	waits    *taskwaits.Registry
	permits  Permits // may be nil
	starts   starttime.Cache
	stacks   stackReader
	warnings warningReader
	secrets  *secret.Keeper // may be nil
}

// ExplainJob implements JobService.
func (e *explainer) ExplainJob(ctx context.Context, req *volleyv1.ExplainJobRequest) (*volleyv1.ExplainJobResponse, error) {
	out, err := e.explainOne(ctx, req, !req.GetBrief())
	if cause := out.GetCause(); cause != nil {
		cause.Explanation, _ = e.explainOne(ctx, &volleyv1.ExplainJobRequest{JobId: cause.GetJobId()}, false)
		if cause.Explanation == nil { // deleted meanwhile; the rest is of use without it
			out.Cause = nil
		}
	}
	if err == nil && req.GetStacks() {
		out.Stacks, err = e.stacks.readStacks(ctx, req.GetJobId())
	}
	return out, err
}

// explainOne explains one job or task. With findCause it names the root cause, but does not explain that.
func (e *explainer) explainOne(ctx context.Context, req *volleyv1.ExplainJobRequest, findCause bool) (*volleyv1.ExplainJobResponse, error) {
	var out *volleyv1.ExplainJobResponse
	var held gpuHolders
	var subject string // see explainWaits
	var limits []*volleyv1.LimitUse
	var asked []string           // limits from which running tasks may request permits
	var warnings *viewedWarnings // nil if the response has none
	var id string
	var places []waitingNode
	var imageWait *volleyv1.ImageWait
	var question starttime.Question
	var readable *volleyv1.JobSpec // nil if the job is hidden
	whole := false
	explain := func(wait, requests *scheduler.LimitWait) error {
		return request.ViewJob(ctx, e.engine, req.GetJobId(), func(st *state.State, j *state.Job, task *uint64) {
			point := explainedPointJob(st, j, task)
			if point != nil {
				j, task = point, nil
			}
			h := e.explainHints(st, j)
			waits := e.waits.OfJob(st, j, task)
			h.Limit, h.Requests, h.TasksWait = wait, requests, len(waits) > 0
			out, held = scheduler.ExplainWith(st, j, task, h), gpuHoldersOf(st, j, task)
			out = cmp.Or(explainHold(st, j), flows.Explain(st, j, task, request.RightsOf(ctx).AccessTo(st, j) != request.SeeJob), out)
			out.Remedy = cmp.Or(pointToLastAttempt(st, j), out.GetRemedy())
			out.Silence = e.waits.Silences.DescribeJob(st, j, task)
			pointToKeptStacks(out, j, task)
			if findCause {
				finder := causeFinder{st: st, caller: request.RightsOf(ctx)}
				out.Cause = finder.findRootCause(chainLink{j, task})
			}
			question = starttime.Question{Job: j.ID, Ready: j.Ready()}
			out.Waits, imageWait = waits, e.images.Wait(st, j)
			if task != nil {
				subject = request.TaskNoun(j) + " " + j.TaskID(*task)
			} else if j.Size == 1 || len(waits) == 1 && out.GetState() != volleyv1.JobState_JOB_STATE_RUNNING && j.Counts().GetRunning() == 0 {
				subject = "job " + j.IDString()
			}
			if !req.GetBrief() {
				out.NodeFacts = visibleNodeFacts(ctx, st, j, task)
				out.Failure = explainFailure(causesOfOneJob(ctx, st, e.secrets), j, task, out.GetRemedy())
			}
			if req.GetBrief() {
				out.Failures, out.Turn = nil, nil
			} else if point != nil {
				out.Failures = nil // its ranks would be taken for tasks of the sweep
			} else if task == nil {
				out.Remarks = append(state.RemarksOnJob(state.WarnOfFailingHosts(st, j)), state.CurrentRemarks(j, false)...)
				out.Reads = reads.MergeAll(state.ReadsOf(j))
			}
			if request.RightsOf(ctx).AccessTo(st, j) == request.SeeJob {
				redactExplanation(out, j, task)
				if next := st.FirstWaitingPoint(j); next != nil { // the reason may tell of its last attempt
					redactExplanation(out, next, nil)
				}
			} else {
				explainEarlyStop(out, j, task)
				readable = j.Spec
				if !req.GetBrief() {
					warnings = e.warnings.view(st, j, task)
				}
			}
			id, limits, places, whole = j.IDString(), nil, nodesOfLeases(st, j, task), task == nil
			if j.Counts().GetStarting() > 0 {
				limits = startrate.ListUses(j.ID, j.Spec)
			}
			asked = nil
			if j.Counts().GetRunning() > 0 {
				asked = limitNames(st)
			}
		})
	}
	if err := explain(nil, nil); err != nil {
		return nil, err
	}
	// Outside the view, which blocks the engine's loop.
	wait, requests := e.limitWait(ctx, id, limits), (*scheduler.LimitWait)(nil)
	if wait == nil {
		for _, w := range out.GetWaits() {
			if w.GetKey() != "" { // its requests wait for that site, and not for the rate
				asked = slices.DeleteFunc(asked, func(name string) bool { return name == w.GetLimit() })
			}
		}
		requests = e.requestWait(ctx, id, asked)
	}
	if wait != nil || requests != nil {
		if err := explain(wait, requests); err != nil {
			return nil, err
		}
	}
	if warnings != nil {
		out.Remarks = append(state.RemarksOnJob(e.warnings.listRefusals(ctx, warnings)), out.Remarks...)
		out.Warnings, out.FoundKinds = e.warnings.complete(ctx, warnings)
	}
	e.estimateStart(ctx, out.Turn, question)
	explainWaits(out, subject, requests != nil && requests.Long, time.Now())
	e.explainIdleGPUs(out, held)
	if out.State == volleyv1.JobState_JOB_STATE_STARTING || out.State == volleyv1.JobState_JOB_STATE_RUNNING && whole {
		explainImageWait(out, "job "+id, imageWait, time.Now())
	}
	explainSilence(out)
	e.explainDisconnected(out, places)
	maskOfSpec(e.secrets, readable).maskExplanation(out)
	return out, nil
}

// explainedPointJob returns the point job whose state explains that of a task, or nil.
func explainedPointJob(st *state.State, j *state.Job, task *uint64) *state.Job {
	if task == nil {
		return nil
	}
	rank, _ := st.PointRank(j, *task)
	if point := st.Job(rank.Job); point != nil && point.MultiNode().Phase == state.MultiNodeFailed && point.Proto().GetStatusReason() == st.Task(j, *task).GetStatusReason() {
		return point
	}
	return st.LivePointJob(j, *task)
}

// explainEarlyStop adds what the job's stop rule has done.
func explainEarlyStop(out *volleyv1.ExplainJobResponse, j *state.Job, task *uint64) {
	if task == nil {
		if n := j.Counts().GetStopped(); n > 0 {
			out.Reason += "; its stop rule has ended " + render.Plural(n, "task") + " early"
		}
		return
	}
	if stop := state.EarlyStopOf(j, *task); stop != nil {
		out.Reason = fmt.Sprintf("task %s was stopped early %s", j.TaskID(*task), render.EarlyStop(stop, j.Spec.GetMetric().GetName()))
		out.Remedy = "to let stopped tasks finish, run the job again without `stop`; stop.minStep and stop.maxStep limit where it acts"
	}
}

// estimateStart adds the range for the job's next start to turn, which may be nil. Only the copying of the
// model blocks the engine's loop.
func (e *explainer) estimateStart(ctx context.Context, turn *volleyv1.Turn, q starttime.Question) {
	if turn == nil {
		return
	}
	now := time.Now()
	r, ok := e.starts.Estimate(q, now, func() *starttime.Model {
		var m *starttime.Model
		if err := request.ViewJobByNumber(ctx, e.engine, q.Job, func(st *state.State, j *state.Job) {
			m = starttime.CaptureWithWaits(st, j, now.UnixMilli(), e.waits.OfLease)
		}); err != nil {
			return nil // the explanation is of use without it
		}
		return m
	})
	if ok {
		turn.StartMedianMs, turn.StartP90Ms = new(r.Median.Milliseconds()), new(r.P90.Milliseconds())
	}
}

// explainHints gathers the facts for `volley why` that are not in the state.
func (e *explainer) explainHints(st *state.State, j *state.Job) (h scheduler.Hints) {
	h.Now = time.Now().UnixMilli()
	if j.MultiNode() == nil {
		return h
	}
	if late := e.workers.NotReady(j.ID); len(late) > 0 {
		h.MultiNodeReady = func(lease uint64) bool { return !slices.Contains(late, st.Lease(lease).Worker) }
	}
	return h
}

// gpuHolders is a copy of the tasks of a job that hold devices. Only the worker
// sessions know whether they use them.
type gpuHolders struct {
	queue   string
	reclaim time.Duration // the queue's idle timeout; 0 means never
	tasks   []leasedTask

	job                         string
	areRanks, hasSilenceTimeout bool
}

type leasedTask struct {
	name, node string
	worker     uint32
	ref        dispatch.TaskRef
	devices    int
	// isOther: the question is about another rank.
	isOther bool
}

// maxGPUHolders bounds the tasks that one explanation inspects.
const maxGPUHolders = 10_000

// gpuHoldersOf collects the job's tasks that hold devices, or only the given
// task unless that is a rank.
func gpuHoldersOf(st *state.State, j *state.Job, task *uint64) (h gpuHolders) {
	if j.Shape.GPU == 0 && j.MultiNode() == nil {
		return h
	}
	h.job = j.IDString()
	h.areRanks = j.MultiNode() != nil
	h.hasSilenceTimeout = j.Spec.GetSilenceTimeoutMs() > 0
	h.queue = j.Spec.GetQueue()
	h.reclaim = time.Duration(st.Queue(h.queue).GetGpuIdleReclaimMs()) * time.Millisecond
	for _, id := range j.Leases() {
		l := st.Lease(id)
		for t := range st.TasksOf(l) {
			isOther := task != nil && t.Index != *task
			if len(t.Devices) == 0 || (isOther && !h.areRanks) {
				continue
			}
			if len(h.tasks) == maxGPUHolders {
				return h
			}
			h.tasks = append(h.tasks, leasedTask{taskID(j, t.Index), st.Worker(l.Worker).Name(), l.Worker, dispatch.TaskRef{Lease: id, Index: t.Index}, len(t.Devices), isOther})
		}
	}
	return h
}

// explainIdleGPUs adds the tasks that hold GPUs without using them.
func (e *explainer) explainIdleGPUs(out *volleyv1.ExplainJobResponse, h gpuHolders) {
	said := map[uint32]map[dispatch.TaskRef]time.Duration{}
	idle, longest, most := 0, time.Duration(0), leasedTask{}
	allAreIdle := true
	for _, t := range h.tasks {
		a, ok := said[t.worker]
		if !ok {
			a = e.workers.Activity(t.worker).Idle
			said[t.worker] = a
		}
		allAreIdle = allAreIdle && a[t.ref] > 0
		if d := a[t.ref]; d > 0 && !t.isOther {
			idle++
			if d > longest {
				longest, most = d, t
			}
		}
	}
	if idle == 0 {
		return
	}
	since := render.Duration(longest.Truncate(time.Second))
	text := fmt.Sprintf("%s holds %s of %s and has left it idle for %s", most.name, render.Plural(most.devices, "GPU"), most.node, since)
	if idle > 1 {
		text = fmt.Sprintf("%s hold idle GPUs, %s on %s for %s the longest", render.Plural(idle, "task"), most.name, most.node, since)
	}
	if out.Reason != "" {
		text = out.Reason + "; " + text
	}
	out.Reason = text
	out.Remedy = cmp.Or(out.GetRemedy(), adviseOnIdleGPUs(h, allAreIdle))
}

// maxWaitingNodes bounds the nodes of a job that one explanation inspects.
const maxWaitingNodes = 1000

// waitingNode is a node with tasks of a job.
type waitingNode struct {
	worker     uint32
	name       string
	isLaunched bool
}

// nodesOfLeases returns the nodes that hold tasks of the job, or the given task.
func nodesOfLeases(st *state.State, j *state.Job, task *uint64) (list []waitingNode) {
	for _, id := range j.Leases() {
		if len(list) == maxWaitingNodes {
			break
		}
		if l := st.Lease(id); task == nil || l.Holds(*task) {
			list = append(list, waitingNode{l.Worker, st.Worker(l.Worker).Name(), st.Worker(l.Worker).IsLaunched()})
		}
	}
	return list
}

// explainDisconnected adds that a node with tasks of the job has no connection, if there is one. Its tasks
// neither move nor end until it is back or lost.
func (e *explainer) explainDisconnected(out *volleyv1.ExplainJobResponse, places []waitingNode) {
	for _, p := range places {
		if connected, _ := e.workers.LastHeard(p.worker); !connected {
			out.Reason += fmt.Sprintf("; node %s is disconnected, and keeps its tasks until it is back or counts as lost", p.name)
			out.Remedy = "start its worker again"
			if p.isLaunched {
				out.Remedy = "wait, since its pool connects or replaces it"
			}
			out.Remedy += fmt.Sprintf("; if its machine is gone, `volley node rm --force %s` frees its tasks at once", p.name)
			return
		}
	}
}

// maxExplainedWaits is how many causes a reason names.
const maxExplainedWaits = 3

// explainWaits puts out.Waits into the reason. subject names the job or task if the wait is all there is to say, and is
// empty otherwise. If namesLimit is set, the reason already says why a whole limit grants nothing.
func explainWaits(out *volleyv1.ExplainJobResponse, subject string, namesLimit bool, now time.Time) {
	waits := slices.DeleteFunc(slices.Clone(out.GetWaits()), func(w *volleyv1.Wait) bool { return namesLimit && w.GetLimit() != "" && w.GetKey() == "" })
	if len(waits) == 0 {
		return
	}
	if out.GetTier() != volleyv1.WaitTier_WAIT_TIER_MISCONFIGURED {
		out.Tier, out.Remedy = render.WaitTier(waits[0]), render.WaitRemedy(waits[0])
	}
	if subject != "" {
		out.Reason = subject + " waits " + render.WaitCause(waits[0], now)
		return
	}
	out.Reason += "; " + render.Waits(waits[:min(len(waits), maxExplainedWaits)], now)
	if len(waits) > maxExplainedWaits {
		out.Reason += "; and " + render.Plural(len(waits)-maxExplainedWaits, "other wait")
	}
}

// explainImageWait adds that tasks are waiting for the job's image, if wait is not nil.
func explainImageWait(out *volleyv1.ExplainJobResponse, what string, wait *volleyv1.ImageWait, now time.Time) {
	switch {
	case wait == nil:
	case out.State == volleyv1.JobState_JOB_STATE_RUNNING:
		out.Reason += "; other tasks wait for the " + render.ImageWait(wait, now)
	default:
		out.Tier = volleyv1.WaitTier_WAIT_TIER_DISPATCHING
		out.Reason = what + " waits for the " + render.ImageWait(wait, now)
		out.Remedy = "it starts by itself; `volley image ls -o wide` shows each node"
	}
}

// readLimitFor returns a limit as one job meets it: with only that job's rate pause, which then decides the next permit.
func (e *explainer) readLimitFor(ctx context.Context, job, name string) *volleyv1.LimitInfo {
	l := readLimitInfo(ctx, e.engine, e.permits, name)
	if l == nil {
		return nil
	}
	l.RatePauses = slices.DeleteFunc(l.GetRatePauses(), func(p *volleyv1.Pause) bool { return strconv.FormatUint(p.GetJob(), 10) != job })
	for _, p := range l.GetRatePauses() {
		l.NextMs = max(l.GetNextMs(), time.Until(time.UnixMilli(p.GetUntil())).Milliseconds())
	}
	return l
}

// limitWait describes the job's limit that delays its tasks the longest, or
// returns nil if they wait for none.
func (e *explainer) limitWait(ctx context.Context, job string, uses []*volleyv1.LimitUse) *scheduler.LimitWait {
	if e.permits == nil {
		return nil
	}
	var worst *volleyv1.LimitInfo
	var worstQuantity uint32
	for _, u := range uses {
		l := e.readLimitFor(ctx, job, u.GetName())
		if l.GetLimit() == nil || !waitsFor(l, job) {
			continue
		}
		if worst == nil || cmp.Or(cmp.Compare(waitMS(l, u.GetQuantity()), waitMS(worst, worstQuantity)), cmp.Compare(usedFraction(l, tightestRate(l)), usedFraction(worst, tightestRate(worst)))) > 0 {
			worst, worstQuantity = l, u.GetQuantity()
		}
	}
	if worst == nil {
		return nil
	}
	return describeWait(worst, worstQuantity, time.Now())
}

// longWait is the wait for a permit from which it is reported as the reason why
// running tasks do not finish.
const longWait = 10 * time.Second

// requestWait describes the limit that blocks the requests of a job's running
// tasks the longest, or else one that slows them down. It returns nil if there
// is none.
func (e *explainer) requestWait(ctx context.Context, job string, limits []string) *scheduler.LimitWait {
	if e.permits == nil {
		return nil
	}
	var worst, slow *volleyv1.LimitInfo
	for _, name := range limits {
		l := e.readLimitFor(ctx, job, name)
		switch {
		case l.GetLimit() == nil:
		case waitsFor(l, job):
			if worst == nil || waitMS(l, 1) > waitMS(worst, 1) {
				worst = l
			}
		case isSlowedDown(l) && slices.ContainsFunc(l.GetClients(), func(c *volleyv1.LimitClient) bool { return c.GetJobId() == job && c.GetGranted() > 0 }):
			slow = l
		}
	}
	switch {
	case worst != nil:
		w := describeWait(worst, 1, time.Now())
		w.What = "its requests wait for " + w.What
		w.Long = waitMS(worst, 1) >= longWait.Milliseconds() || worst.GetHoldMs() > 0 && worst.GetLastRefusal().GetBackoff() // waiting may not help
		return w
	case slow != nil:
		return &scheduler.LimitWait{What: "limit " + slow.GetLimit().GetName() + " " + describePace(slow) + quoteRecentRefusal(slow, time.Now()), Remedy: paceRemedy(slow)}
	}
	return nil
}

// isSlowedDown reports whether a limit runs below its configured rates because
// requests were refused. For an adaptive limit that is normal and does not
// count.
func isSlowedDown(l *volleyv1.LimitInfo) bool {
	return l.GetPaceMilli() > 0 && l.GetPaceMilli() < 1000 && !l.GetLimit().GetAdaptive()
}

func describePace(l *volleyv1.LimitInfo) string {
	return fmt.Sprintf("runs at %s of its rates, because the server has refused %s", render.Percent(float64(l.GetPaceMilli())/1000), render.Plural(l.GetRefusals(), "request"))
}

func paceRemedy(l *volleyv1.LimitInfo) string {
	return fmt.Sprintf("it speeds up while nothing is refused; `volley limit resume %s` returns to the full rates at once", l.GetLimit().GetName())
}

// waitsFor reports whether tasks of the job wait for permits of the limit. If
// the list of clients is truncated, a job that is not in it is assumed to wait.
func waitsFor(l *volleyv1.LimitInfo, job string) bool {
	const listed = 100
	if i := slices.IndexFunc(l.GetClients(), func(c *volleyv1.LimitClient) bool { return c.GetJobId() == job && c.GetWaiting() > 0 }); i >= 0 {
		return true
	}
	return len(l.GetClients()) >= listed && l.GetWaiting() > 0
}

// lacksSlots reports whether a limit has too few free slots for a permit with LimitUse.quantity.
func lacksSlots(l *volleyv1.LimitInfo, quantity uint32) bool {
	return render.HasConcurrency(l.GetLimit()) && render.FreeSlots(l) < uint64(max(quantity, 1))
}

// describeSlots says how many slots of a limit are taken and, unless that says it all, what a task needs.
func describeSlots(l *volleyv1.LimitInfo, quantity uint32) string {
	taken := "held"
	if l.GetLimit().GetNonReplenishable() {
		taken = "used up"
	}
	text := fmt.Sprintf("%d of %d are %s", render.TakenSlots(l), l.GetLimit().GetConcurrency(), taken)
	if quantity > 1 || l.GetLimit().GetConcurrency() == 0 {
		text = fmt.Sprintf("a task needs %s and %d %s free; %s", render.Plural(uint64(max(quantity, 1)), "slot"), render.FreeSlots(l), singularOrPlural(render.FreeSlots(l), "is", "are"), text)
	}
	return text
}

// waitMS estimates the milliseconds until the next permit. A paused limit, and
// one at full concurrency, rank above any finite wait.
func waitMS(l *volleyv1.LimitInfo, quantity uint32) int64 {
	switch {
	case l.GetLimit().GetPaused():
		return math.MaxInt64
	case lacksSlots(l, quantity):
		return math.MaxInt64 - 1
	}
	return max(l.GetHoldMs(), l.GetNextMs())
}

func describeWait(l *volleyv1.LimitInfo, quantity uint32, now time.Time) *scheduler.LimitWait {
	name := l.GetLimit().GetName()
	ms := func(n int64) string { return render.Until(time.Duration(n)*time.Millisecond, now) }
	w := &scheduler.LimitWait{What: "limit " + name, Remedy: fmt.Sprintf("see who uses it with `volley limit show %s`, or allow more with `volley limit set %s`", name, name)}
	waiting := render.Plural(l.GetWaiting(), "permit") + " waiting"
	switch {
	case startrate.IsLimitName(name):
		w.What = "the job's rate of " + render.Rate(l.GetLimit().GetRates()[0])
		if l.GetNextMs() > 0 {
			w.What += ", next " + ms(l.GetNextMs())
		}
		w.Remedy = "the tasks start by themselves; for another `rate`, cancel the job and run it again"
	case l.GetLimit().GetPaused():
		w.What += ", which is paused"
		w.Remedy = fmt.Sprintf("resume it with `volley limit resume %s`", name)
	case len(l.GetRatePauses()) > 0:
		pause := l.GetRatePauses()[0]
		w.What += ": " + pause.GetRate()
		if pause.GetSpent() {
			w.What += " is used up"
		}
		w.What += ", " + waiting + ", next " + ms(l.GetNextMs())
	case lacksSlots(l, quantity):
		w.What += ": " + describeSlots(l, quantity) + ", " + waiting
	case l.GetHoldMs() > 0:
		w.What += fmt.Sprintf(": %s, which ends %s, %s", render.PauseCause(l), ms(l.GetHoldMs()), waiting)
		w.Remedy = fmt.Sprintf("if that is a mistake, end it with `volley limit resume %s`", name)
	default:
		if i := tightestRate(l); i >= 0 {
			w.What += ": " + render.Rate(l.GetLimit().GetRates()[i])
			if l.GetLimit().GetKeyed() {
				w.What += " for each key"
			}
			w.What += ", " + waiting
		} else {
			w.What += ": " + waiting
		}
		if l.GetNextMs() > 0 {
			w.What += ", next " + ms(l.GetNextMs())
		}
		if isSlowedDown(l) {
			w.What += "; it " + describePace(l)
			w.Remedy = paceRemedy(l)
		}
	}
	w.What += quoteRecentRefusal(l, now)
	return w
}

// quoteRecentRefusal returns a clause with the server's words, if they may still be why requests wait.
func quoteRecentRefusal(l *volleyv1.LimitInfo, now time.Time) string {
	reason := l.GetLastRefusal().GetReason()
	if reason == "" || l.GetHoldMs() == 0 && now.Sub(time.UnixMilli(l.GetRefusedAtMs())) > 2*time.Minute {
		return ""
	}
	return fmt.Sprintf("; the server said %q", reason)
}

func limitNames(st *state.State) (names []string) {
	for _, l := range st.Limits().All() {
		names = append(names, l.Limit.GetName())
	}
	return names
}

// tightestRate returns the index of the most used rate, or -1 if there is none.
func tightestRate(l *volleyv1.LimitInfo) int {
	best := -1
	for i := range l.GetLimit().GetRates() {
		if best < 0 || usedFraction(l, i) > usedFraction(l, best) {
			best = i
		}
	}
	return best
}

// usedFraction returns the used fraction of a rate, or 0 if it is unknown.
func usedFraction(l *volleyv1.LimitInfo, rate int) float64 {
	rates := l.GetLimit().GetRates()
	if rate < 0 || len(l.GetUsed()) != len(rates) {
		return 0
	}
	return float64(l.GetUsed()[rate]) / float64(max(rates[rate].GetAmount(), 1))
}
