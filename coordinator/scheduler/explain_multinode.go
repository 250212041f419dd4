// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"cmp"
	"fmt"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/text/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// explainMultiNode says why a multi-node job, or a rank of it, is in its state.
func explainMultiNode(s *state.State, j *state.Job, task *uint64, h Hints, r *volleyv1.ExplainJobResponse) {
	multi := j.MultiNode()
	what := "job " + j.IDString()
	if j.IsPointJob() {
		what = "task " + j.SweepTask()
	}
	if task != nil {
		what = fmt.Sprintf("rank %s#%d", cmp.Or(j.SweepTask(), j.IDString()), *task)
	}
	switch multi.Phase {
	case state.MultiNodeHeld:
		r.Tier = volleyv1.WaitTier_WAIT_TIER_DISPATCHING
		explainHeld(s, j, what, h, r)
	case state.MultiNodeRunning:
		r.Reason = fmt.Sprintf("%s is running: attempt %d, %s on %s", what, multi.Attempt, plural(uint64(multi.Nodes)*multi.RanksPerNode(), "rank"), plural(uint64(multi.Nodes), "node"))
		if task != nil && r.State != volleyv1.JobState_JOB_STATE_RUNNING {
			r.Reason = fmt.Sprintf("%s is %s; the others of attempt %d run", what, stateName(r.State), multi.Attempt)
		}
	case state.MultiNodeEnding:
		r.Tier = volleyv1.WaitTier_WAIT_TIER_DISPATCHING
		r.Reason = fmt.Sprintf("attempt %d of %s is being stopped (%s); ranks on %s have not ended", multi.Attempt, what, formatLastEnd(multi), formatLeasedNodes(s, j))
		r.Remedy = "they have the job's grace period to exit"
	case state.MultiNodeClosing:
		r.Reason = fmt.Sprintf("%s has done its work; ranks on %s, which do not affect the result, are being stopped", what, formatLeasedNodes(s, j))
	case state.MultiNodeSucceeded:
		r.Reason = what + " has succeeded"
	case state.MultiNodeFailed:
		explainMultiNodeFailure(s, j, task, what, r)
	default:
		if j.Ready() == 0 {
			explainDependencies(s, j, nil, what, r)
			return
		}
		explainInPools(s, j, what, "waits", r, func(j *state.Job, what string, r *volleyv1.ExplainJobResponse) {
			explainMultiNodeWait(s, j, what, r)
		})
	}
}

// formatLastEnd says how the last attempt has ended.
func formatLastEnd(multi *state.MultiNode) string {
	status, detail, rank, exit := multi.LastEnd()
	text := why.Full(exit, detail, status)
	if rank != nil {
		text = fmt.Sprintf("rank %d: %s", *rank, text)
	}
	return text
}

// formatLeasedNodes names the nodes that have a part of the present attempt.
func formatLeasedNodes(s *state.State, j *state.Job) string {
	var names []string
	for _, id := range j.Leases() {
		names = append(names, s.Worker(s.Lease(id).Worker).Name())
	}
	return joinNames(names)
}

func explainHeld(s *state.State, j *state.Job, what string, h Hints, r *volleyv1.ExplainJobResponse) {
	multi := j.MultiNode()
	var late []string
	for _, id := range j.Leases() {
		l := s.Lease(id)
		if l.Running() > 0 || h.MultiNodeReady != nil && h.MultiNodeReady(id) {
			continue
		}
		late = append(late, s.Worker(l.Worker).Name())
	}
	since := (time.Duration(s.Now()-multi.Since) * time.Millisecond).Round(time.Second)
	r.Reason = fmt.Sprintf("%s has its %s since %s, and its ranks start when all of them are ready", what, plural(uint64(multi.Nodes), "node"), since)
	switch {
	case len(late) == 0:
		r.Reason += "; all are"
	case h.MultiNodeReady != nil || len(late) < len(j.Leases()):
		r.Reason += "; not ready: " + joinNames(late)
	}
	hold := j.Spec.GetMultiNode().GetHoldMs()
	if hold == 0 {
		hold = state.DefaultMultiNodeHold.Milliseconds()
	}
	r.Remedy = fmt.Sprintf("after %s it gives them back and waits again; `multiNode.hold` extends that time", time.Duration(hold)*time.Millisecond)
}

func explainMultiNodeFailure(s *state.State, j *state.Job, task *uint64, what string, r *volleyv1.ExplainJobResponse) {
	multi := j.MultiNode()
	again := fmt.Sprintf("%s, or repeat this job unchanged with `volley rerun %s`", fixAdvice(j.Spec, r.Failures), rerunTarget(j))
	if at := j.Spec.GetSweepPoint(); at != nil {
		again = fmt.Sprintf("%s, or repeat the failed points unchanged with `volley rerun %d --failed`", fixAdvice(j.Spec, r.Failures), at.GetJob())
	}
	r.Remedy = again
	reason := j.Proto().GetStatusReason()
	status, _, rank, exit := multi.LastEnd()
	if reason == status && rank != nil { // it was a rank, and neither cancelled nor a dependency
		reason = formatLastEnd(multi)
		if exit != nil {
			r.Remedy = fmt.Sprintf("look at its output with `volley logs %s#%d`; then %s", cmp.Or(j.SweepTask(), j.IDString()), *rank, again)
		}
	}
	if by := j.Proto().GetCancelledBy(); by != "" {
		what += ", which " + by + " has stopped,"
	}
	if task != nil {
		c := s.Task(j, *task)
		reason = c.GetStatusReason()
		if n := len(c.GetAttempts()); n > 0 && c.GetAttempts()[n-1].GetAttempt() == multi.Attempt {
			a := c.GetAttempts()[n-1]
			reason = why.Full(a.ExitCode, a.GetReason(), a.GetStatusReason())
		}
	}
	reason = why.Plain(reason)
	r.Reason = what + " has failed: " + reason
	if multi.Attempt > 1 && task == nil {
		r.Reason = fmt.Sprintf("%s has failed after %d attempts: %s", what, multi.Attempt, reason)
	}
}

// explainWaitingPoints is explainRunnable for a sweep of multi-node jobs.
func explainWaitingPoints(s *state.State, sweep *state.Job, what, waits string, h Hints, r *volleyv1.ExplainJobResponse) {
	point := s.FirstWaitingPoint(sweep)
	if point == nil {
		explainConcurrency(sweep, what, waits, r)
		return
	}
	explainMultiNode(s, point, nil, h, r)
	r.Reason = fmt.Sprintf("%s %s; the next point: %s", what, waits, r.Reason)
}

// explainMultiNodeWait says what a multi-node job that waits for room lacks.
func explainMultiNodeWait(s *state.State, j *state.Job, what string, r *volleyv1.ExplainJobResponse) {
	multi := j.MultiNode()
	ready := uint64(s.ReadyWorkers())
	placer := newPlacer(s)
	groups := nodeGroupsOf(j, multi.LeastNodes())
	text := make([]string, 0, len(groups))
	for i := range groups {
		text = append(text, formatNodeGroup(&groups[i]))
	}
	need := joinNames(text) + formatChosenPool(j)
	short := findShortage(placer, j, groups)
	nodes := surveyNodes(s, j)
	defer nodes.explainRefusals(r)
	defer nodes.explainTooOld(r)
	switch {
	case ready == 0 && len(nodes.closed) > 0:
		nodes.explainWaitForClosed(what, "waits", r)
		return
	case ready == 0:
		r.Tier = volleyv1.WaitTier_WAIT_TIER_NO_WORKERS
		r.Reason = fmt.Sprintf("%s waits: no worker is connected, or all are drained", what)
		r.Remedy = "start some with `volley worker`, or take drained ones back with `volley node resume`"
		return
	case nodes.matching == 0 && nodes.refusing+nodes.tooOld > 0 && nodes.explainNoFit(s, j, what, "waits", r):
		return
	case short != nil && short.isRecoverable():
		r.Tier = volleyv1.WaitTier_WAIT_TIER_CAPACITY
		r.Reason = fmt.Sprintf("%s waits: it needs %s at once; %s; %s", what, need, short.describe(ready), joinNames(short.missing))
		r.Remedy = "bring the nodes back, take devices back with `volley gpu uncordon` when they work again, or add nodes"
		return
	case short != nil:
		r.Tier = volleyv1.WaitTier_WAIT_TIER_MISCONFIGURED
		r.Reason = fmt.Sprintf("%s can never start: it needs %s at once; %s", what, need, short.describe(ready))
		r.Remedy = "ask for fewer nodes or for less for each rank, or add nodes"
		if short.shared >= uint64(len(short.group.numbers)) && !short.group.shareWorkers {
			r.Remedy = "let several of its nodes share a worker with `--set multiNode.shareWorkers=true`, or add nodes, as with --on ssh:HOST,HOST"
		}
		return
	}
	if fitsOnlySeparately(placer, j, groups) {
		r.Tier = volleyv1.WaitTier_WAIT_TIER_MISCONFIGURED
		r.Reason = fmt.Sprintf("%s can never start: it needs %s at once; the %s could hold each of these, and not all together", what, need, plural(ready, "connected node"))
		r.Remedy = "ask for fewer nodes or for less for each rank, or add nodes"
		return
	}
	if explainQuota(s, j, what, "waits", r) {
		return
	}
	if findWorkAhead(s, j).explain(what+" waits", r) {
		r.Reason += "; it needs " + need
		if r.Tier == volleyv1.WaitTier_WAIT_TIER_PRIORITY && j.Spec.GetEstimateMs() == 0 {
			r.Remedy += "; with an `estimate` it may start earlier, if it would end in time"
		}
		return
	}
	if explainRoomOfLender(s, j, what+" waits", r) {
		return
	}
	r.Tier = volleyv1.WaitTier_WAIT_TIER_CAPACITY
	first := "is first in line for " + need
	if multi.Attempt == 0 {
		first += " since " + formatClock(j.Created)
	}
	r.Reason = fmt.Sprintf("%s %s; there is room for %d of them now", what, first, countNodesWithRoom(placer, j, groups))
	r.Remedy = "wait for running tasks to end, or add nodes"
	switch l := placer.earliestReservation(state.ClassKey{}, j); {
	case l == nil:
	case l.at == forever:
		r.Reason += "; its start time is unknown: some running jobs have no `estimate`"
	case l.at > s.Now():
		r.Reason += "; expected to start about " + formatClock(l.at)
	}
	if multi.Attempt > 0 {
		r.Reason += fmt.Sprintf("; attempt %d has ended with: %s", multi.Attempt, formatLastEnd(multi))
	}
}

// formatNodeGroup formats the group as "4 nodes with 8 CPUs and 2 GPUs each".
func formatNodeGroup(p *nodeGroup) string {
	n, t := int64(p.ranksPerNode), p.shape
	t.CPUMilli, t.Memory, t.GPU = n*t.CPUMilli, n*t.Memory, n*t.GPU
	each := ""
	if len(p.numbers) > 1 {
		each = " each"
	}
	return plural(uint64(len(p.numbers)), "node") + " with " + formatShape(t, false) + each
}

// shortage is a node group for which there would be too few workers even if all were empty.
type shortage struct {
	group *nodeGroup
	// workers counts those that could hold a node of the group. shared is how many nodes they
	// could hold if several might share a worker.
	workers, shared uint64
	// recoverable counts further workers that could hold a node if they were not lost, ending
	// soon, or short of working devices. missing describes them.
	recoverable uint64
	missing     []string
}

// isRecoverable reports whether the recoverable workers would end the shortage.
func (m *shortage) isRecoverable() bool {
	return !m.group.shareWorkers && m.recoverable > 0 && m.workers+m.recoverable >= uint64(len(m.group.numbers))
}

// addIfRecoverable counts the worker if it cannot hold a node of the group only because it
// is lost or closed, lacks the home, ends soon, or has devices out of use.
func (m *shortage) addIfRecoverable(s *state.State, j *state.Job, w *state.Worker) {
	if !j.Place.Matches(w) && (!j.Place.LacksHome(w) || j.Place.AccountRefusal(w) == "") {
		return
	}
	all, out := w.CountDevices(m.group.shape)
	devices := m.group.shape.GPU > 0 && uint64(all) >= uint64(m.group.shape.GPU)*m.group.ranksPerNode && out > 0
	whole := w.EmptyRoom()
	switch {
	case w.Status == state.NodeLost && (m.group.countFitting(&whole) > 0 || devices):
		m.missing = append(m.missing, fmt.Sprintf("%s is lost", w.Name()))
	case w.Fault() != "" && m.group.countFitting(&whole) > 0:
		m.missing = append(m.missing, w.Name()+" is closed")
	case w.Status == state.NodeReady && j.Place.LacksHome(w) && m.group.countFitting(&whole) > 0:
		m.missing = append(m.missing, w.Name()+" lacks the home")
	case w.Status == state.NodeReady && w.HasFullDisk() && m.group.countFitting(&whole) > 0:
		m.missing = append(m.missing, w.Name()+" has a full disk")
	case w.Status == state.NodeReady && devices:
		m.missing = append(m.missing, fmt.Sprintf("%d of the %d devices of %s %s out of use (%s)", out, all, w.Name(), verb(uint64(out), "is", "are"), formatUnusableDevices(w)))
	case w.Status == state.NodeReady && m.group.countFitting(&whole) > 0 && jobOutlivesWorker(s, j, w):
		m.missing = append(m.missing, formatTimeLeft(w, j, s.Now()))
	default:
		return
	}
	m.recoverable++
}

func (m *shortage) describe(ready uint64) string {
	if m.group.shareWorkers {
		return fmt.Sprintf("the %s could hold %d of them", plural(ready, "connected node"), m.shared)
	}
	return fmt.Sprintf("of %s, %d could hold one", plural(ready, "connected node"), m.workers)
}

// findShortage returns the shortage of the first node group that does not fit on empty
// workers, or nil.
func findShortage(pl *multiNodePlacer, j *state.Job, groups []nodeGroup) *shortage {
	for i := range groups {
		m := shortage{group: &groups[i]}
		open := groups[i]
		open.shareWorkers = true
		for _, w := range pl.s.Workers() {
			whole := w.EmptyRoom()
			if n := open.countFitting(&whole); n > 0 && pl.mayHostGroup(j, w, &groups[i]) {
				m.workers++
				m.shared += n
			} else {
				m.addIfRecoverable(pl.s, j, w)
			}
		}
		have := m.workers
		if groups[i].shareWorkers {
			have = m.shared
		}
		if have < uint64(len(groups[i].numbers)) {
			return &m
		}
	}
	return nil
}

// fitsOnlySeparately reports whether empty workers could hold each node group by itself but
// not all together.
func fitsOnlySeparately(pl *multiNodePlacer, j *state.Job, groups []nodeGroup) bool {
	if len(groups) < 2 || pl.searchPlacement(j, j.MultiNode().LeastNodes(), nil, emptyRoom) != nil {
		return false
	}
	return pl.searchesGivenUp == 0
}

// countNodesWithRoom returns how many nodes of a multi-node job would find room now.
func countNodesWithRoom(pl *multiNodePlacer, j *state.Job, groups []nodeGroup) uint64 {
	sum := uint64(0)
	for i := range groups {
		n := uint64(0)
		for _, w := range pl.s.Workers() {
			fit, _ := pl.nodesFittingOn(j, w, &groups[i], nil)
			n += fit
		}
		sum += min(n, uint64(len(groups[i].numbers)))
	}
	return sum
}
