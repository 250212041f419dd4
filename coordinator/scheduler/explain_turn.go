// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/job/builtin"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Bounds of one explanation, which blocks the engine's loop.
const (
	// maxExplainVisits bounds the workers examined. Classes that were not examined count as ahead.
	maxExplainVisits = 1 << 16
	// maxCountedJobs bounds the jobs whose tasks are counted. Each of the others has at least one.
	maxCountedJobs = 1000
	// maxNextUsers is the length of Turn.next_users.
	maxNextUsers = 5
)

// jobCount counts waiting jobs and their tasks.
type jobCount struct {
	jobs, tasks uint64
	// counted is how many jobs were looked at.
	counted uint64
}

func (n *jobCount) add(s *state.State, ids []uint64) {
	look := min(uint64(len(ids)), maxCountedJobs-n.counted)
	for _, id := range ids[:look] {
		n.tasks += s.Job(id).Ready()
	}
	n.jobs, n.counted, n.tasks = n.jobs+uint64(len(ids)), n.counted+look, n.tasks+uint64(len(ids))-look
}

func (n *jobCount) formatTasks() string {
	if n.counted < n.jobs {
		return "at least " + plural(n.tasks, "task")
	}
	return plural(n.tasks, "task")
}

// workAhead is what Plan tries before a job and what competes with it for a node. Work that can never
// start, or only on other nodes, does not hold it up.
type workAhead struct {
	s *state.State
	j *state.Job

	// higherTier are the jobs in queues of a higher tier; firstOfTier is the first class of them.
	higherTier  jobCount
	firstOfTier *state.Class
	// own are the jobs of the same owner in the job's tier.
	own jobCount
	// users are the other owners, in their order. otherGroup: one of the job's tier is not of its group.
	users      []*state.Account
	otherGroup bool
	// keptWorker has room for the job, and could hold a task that is ahead; nil: there is none.
	keptWorker *state.Worker

	// shared has the workers that could hold a task of the job, those with room for one first.
	shared   []*state.Worker
	withRoom int
	competes map[*state.Demand]bool
	visits   int
	capacity clusterCapacity
}

// findWorkAhead walks the lines up to a job that is in one. Its cost grows with the owners ahead, not with
// their jobs.
func findWorkAhead(s *state.State, j *state.Job) *workAhead {
	a := &workAhead{s: s, j: j, competes: map[*state.Demand]bool{}}
	a.findSharedWorkers()
	tier, kind, owner := s.Queue(j.Spec.GetQueue()).GetTier(), j.Shape.UseKind(), s.Account(j.Owner())
	standing := owner.Standing(kind)
	listed := map[*state.Account]bool{owner: true}
	for _, line := range s.Lines() {
		if line.Tier < tier {
			break
		}
		passed := false // the owner's place in its own line
		for _, g := range line.Groups() {
			for _, c := range g.Contenders() {
				switch {
				case line.Tier > tier:
				case c.Account() == owner:
					a.addOwnJobs(c)
					passed = line.Kind == kind
					continue
				case passed, line.Kind != kind && a.capacity.compare(s, c.Standing(), standing) >= 0:
					continue
				}
				if a.addContender(c, line.Tier > tier) && !listed[c.Account()] {
					listed[c.Account()], a.users = true, append(a.users, c.Account())
				}
			}
		}
	}
	return a
}

func (a *workAhead) findSharedWorkers() {
	j := a.j
	ours := a.needsOf(j.Class(), &j.Place, taskEndIfStarted(a.s, j))
	for _, w := range a.s.Workers() {
		// The ranks of a multi-node job may want different things.
		if w.Status != state.NodeReady || !ours.fitsOn(w) && (j.MultiNode() == nil || !j.Place.Matches(w)) {
			continue
		}
		a.shared = append(a.shared, w)
		if last := len(a.shared) - 1; j.MultiNode() == nil && fits(w.Room(), j.Shape) > 0 {
			a.shared[a.withRoom], a.shared[last] = w, a.shared[a.withRoom]
			a.withRoom++
		}
	}
}

func (a *workAhead) needsOf(key state.ClassKey, place *state.Place, taskEnd int64) classNeeds {
	return classNeeds{key, place, key.Shape.GPU == 0 && a.s.KeepsOffDevices(key.Queue, key.Shape, place), taskEnd}
}

// addContender adds an owner that goes first, and reports whether any of its work competes.
func (a *workAhead) addContender(c *state.Contender, higherTier bool) (competes bool) {
	for _, class := range c.Classes() {
		if !a.competesForWorker(class) {
			continue
		}
		if competes = true; !higherTier {
			a.otherGroup = a.otherGroup || c.Account().Owner().Group != a.j.Owner().Group
			break
		}
		a.higherTier.add(a.s, class.Jobs())
		a.firstOfTier = cmp.Or(a.firstOfTier, class)
	}
	return competes
}

// addOwnJobs counts the owner's jobs that have a higher priority, or the same and are older.
func (a *workAhead) addOwnJobs(c *state.Contender) {
	for _, class := range c.Classes() {
		before := class.Jobs()
		switch priority := a.j.Priority(); {
		case class.Key.Priority < priority:
			continue
		case class.Key.Priority == priority:
			n, _ := slices.BinarySearch(before, a.j.ID)
			before = before[:n]
		}
		if len(before) > 0 && a.competesForWorker(class) {
			a.own.add(a.s, before)
		}
	}
}

// competesForWorker reports whether some worker could hold a task of the class and one of the job.
func (a *workAhead) competesForWorker(c *state.Class) bool {
	if tasks, _ := a.s.QuotaLeft(a.s.Job(c.Jobs()[0])); tasks == 0 {
		return false
	}
	if a.isReservedFrom(c) || !slices.ContainsFunc(c.Jobs(), func(id uint64) bool { return !isStalled(a.s, a.s.Job(id)) }) {
		return false // it does not wait for room
	}
	// Where workers end, the answer depends on the estimate of the class's first job.
	taskEnd := firstTaskEndIfStarted(a.s, c)
	if known, ok := a.competes[c.Demand()]; ok && taskEnd == 0 {
		return known
	}
	if a.visits > maxExplainVisits {
		return true
	}
	theirs := a.needsOf(c.Key, c.Place, taskEnd)
	at := slices.IndexFunc(a.shared, theirs.fitsOn)
	if at >= 0 && c.Key.MultiNode != "" {
		if a.visits += len(a.s.Workers()); !couldEverStart(a.s, c) {
			at = -1
		}
	}
	if at >= 0 && at < a.withRoom && fits(a.shared[at].Room(), c.Key.Shape) == 0 {
		a.keptWorker = cmp.Or(a.keptWorker, a.shared[at])
	}
	if a.visits += at + 1; at < 0 {
		a.visits += len(a.s.Workers()) // KeepsOffDevices has looked at them too
	}
	if taskEnd == 0 {
		a.competes[c.Demand()] = at >= 0
	}
	return at >= 0
}

// isReservedFrom reports whether the compute reservation keeps the next task of the class from starting.
func (a *workAhead) isReservedFrom(c *state.Class) bool {
	cpus := uint64(c.Key.Shape.CPUMilli)
	if c.Key.MultiNode != "" {
		multi := a.s.Job(c.Jobs()[0]).MultiNode()
		cpus *= uint64(multi.LeastNodes()) * multi.RanksPerNode()
	}
	return a.capacity.unreservedTasks(a.s, c, cpus) == 0
}

// waitsForReservation reports whether the job has room that the compute reservation denies it.
func (a *workAhead) waitsForReservation() bool {
	key := a.j.Class()
	for _, c := range a.s.Account(key.Owner).Contenders() {
		if at := slices.IndexFunc(c.Classes(), func(c *state.Class) bool { return c.Key == key }); at >= 0 {
			return (a.withRoom > 0 || a.j.MultiNode() != nil) && a.isReservedFrom(c.Classes()[at])
		}
	}
	return false
}

// turn says where the job's owner stands.
func (a *workAhead) turn() *volleyv1.Turn {
	t := &volleyv1.Turn{Gpu: a.j.Shape.UseKind() == state.GPUUse, UsersAhead: uint32(len(a.users)), HalfLifeMs: a.s.ShareSettings().HalfLife()}
	for _, user := range a.users[:min(len(a.users), maxNextUsers)] {
		t.NextUsers = append(t.NextUsers, user.Owner().User)
	}
	for _, info := range ShareInfos(a.s) {
		switch owner := a.j.Owner(); {
		case info.GetGroup() != owner.Group:
		case info.GetUser() == "" && owner.Group != "" && t.Group == nil: // it comes before its users
			t.Group = info
		case info.GetUser() == owner.User:
			t.User = info
		}
	}
	return t
}

// explain sets r.Turn. If work is ahead, or the room is reserved, it also sets the reason, and reports that. waits is the beginning of
// the sentence: "job 3 waits".
func (a *workAhead) explain(waits string, r *volleyv1.ExplainJobResponse) bool {
	r.Turn = a.turn()
	switch {
	case a.waitsForReservation():
		held := int64(a.s.Held(state.CPUUse))
		r.Tier = volleyv1.WaitTier_WAIT_TIER_LIMIT
		r.Reason = fmt.Sprintf("%s: tasks hold %s and may hold %s; a compute reservation of %d %% keeps the rest for users who have nothing running",
			waits, formatCPUs(held), formatCPUs(held+a.capacity.unreservedCPUs(a.s)), a.s.ShareSettings().Policy().GetComputeReservation())
		r.Remedy = "wait for running tasks to end; an operator changes it with `volley cluster set --compute-reservation`"
		return true
	case a.higherTier.jobs > 0:
		queue := cmp.Or(a.firstOfTier.Key.Queue, builtin.Queue)
		r.Reason = fmt.Sprintf("%s behind %s with %s in queues of a higher tier, first %s (tier %d)",
			waits, plural(a.higherTier.jobs, "job"), a.higherTier.formatTasks(), queue, a.firstOfTier.Tier())
		if first := a.s.Job(a.firstOfTier.Jobs()[0]); first.MultiNode() == nil {
			if left, _ := a.s.QuotaLeft(first); left < min(first.Ready(), math.MaxUint32) {
				r.Reason += fmt.Sprintf("; a quota lets job %d start only %s now", first.ID, plural(left, "task"))
			}
		}
		r.Remedy = "wait for them, or add a node; `volley queue ls` shows the tiers and who may use them"
	case a.own.jobs > 0:
		r.Reason = fmt.Sprintf("%s behind %s of the same user with %s", waits, plural(a.own.jobs, "older or higher-priority job"), a.own.formatTasks())
		r.Remedy = "wait, or raise its priority with `volley update JOB --priority N`"
		if len(a.users) > 0 {
			r.Remedy += ", which puts it before these, but not before other users"
		}
	case len(a.users) > 0:
		a.explainFairOrder(waits, r)
	default:
		return false
	}
	r.Tier = volleyv1.WaitTier_WAIT_TIER_PRIORITY
	if a.keptWorker != nil {
		r.Reason += fmt.Sprintf("; the room on node %s is kept for a larger task that goes first", a.keptWorker.Name())
	}
	return true
}

// explainFairOrder says whose use puts the job behind other users: that of its group, if other groups go first.
func (a *workAhead) explainFairOrder(waits string, r *volleyv1.ExplainJobResponse) {
	who, info := cmp.Or(a.j.User, "its user"), r.Turn.GetUser()
	if group := a.j.Owner().Group; group != "" && a.otherGroup {
		who, info = "group "+group, r.Turn.GetGroup()
	}
	use, what := info.GetCpu(), "CPUs"
	if r.Turn.GetGpu() {
		use, what = info.GetGpu(), "GPUs"
	}
	turn := "its turn"
	if strings.HasSuffix(waits, " wait") {
		turn = "their turn"
	}
	users := uint64(len(a.users))
	r.Reason = fmt.Sprintf("%s %s: %s has used %s times an equal share of the %s and holds %s; %s %s first", waits, turn,
		who, render.ShareRatio(use.GetRatio()), what, render.Number(float64(use.GetHeldMilli())/1000), plural(users, "user"), verb(users, "goes", "go"))
	r.Remedy = "who has used and holds less goes first, whatever the `priority`, and of equals who has the oldest job; past use halves every " + formatHalfLife(r.Turn.GetHalfLifeMs())
}

func formatHalfLife(ms int64) string {
	if text := formatDuration(ms); strings.HasSuffix(text, "h00m") {
		return strings.TrimSuffix(text, "00m")
	}
	return formatDuration(ms)
}
