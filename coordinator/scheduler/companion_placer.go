// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"cmp"
	"fmt"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// leastCompanions is how many companions of a kind any worker may run. A larger one may run one for each CPU.
const leastCompanions = 8

// companionPlacer gives companions to workers. They take no slot: their job may hold all, and waits for them.
type companionPlacer struct {
	// triedAt is the situation after the last search. Until that changes, only a full plan searches again.
	triedAt companionSituation
}

type companionSituation struct{ live, waiting, newest, workerChanges uint64 }

func companionSituationOf(s *state.State) companionSituation {
	live, waiting := s.JobIndex().Companions()
	newest, _ := live.Max()
	return companionSituation{live.Len(), waiting.Len(), newest, s.WorkerChanges()}
}

// companionLoad counts the companions of a kind on a worker.
type companionLoad map[companionsOn]int64

type companionsOn struct {
	worker uint32
	kind   volleyv1.CompanionKind
}

// placeCompanions grants the waiting companions, oldest first. Of the writers of one table it grants only the oldest.
func (p *companionPlacer) placeCompanions(s *state.State, all bool, emit Emit) {
	live, waiting := s.JobIndex().Companions()
	if waiting.Empty() || !all && p.triedAt == companionSituationOf(s) {
		return
	}
	load, tables := companionLoad{}, map[string]bool{}
	var next []uint64
	for id := range live.All() {
		c := s.Job(id)
		table := tableWrittenBy(s, c)
		if l := s.Lease(c.FirstLease()); l != nil {
			load[companionsOn{l.Worker, c.Spec.GetCompanion().GetKind()}]++
		} else if table == "" || !tables[table] {
			next = append(next, id)
		}
		tables[table] = true
	}
	for _, id := range next {
		c := s.Job(id)
		if w, pool := load.leastLoadedWorker(s, c); w != nil {
			load[companionsOn{w.Num, c.Spec.GetCompanion().GetKind()}]++
			emit(&journalv1.Entry{Op: &journalv1.Entry_Grant{Grant: &journalv1.Grant{
				NodeId: w.NodeID(), Job: id, Attempt: c.NextAttempt(), Parallel: 1, Runs: []uint64{0, 1}, Pool: state.PoolField(c, pool),
			}}})
		}
	}
	p.triedAt = companionSituationOf(s)
}

// tableWrittenBy returns the user and the path of the table that a companion writes; empty: it writes none.
func tableWrittenBy(s *state.State, c *state.Job) string {
	if of := c.Spec.GetCompanion(); of.GetKind() == volleyv1.CompanionKind_COMPANION_KIND_TABLE {
		return c.User + "\x00" + s.Job(of.GetJob()).Spec.GetResults().GetTo()
	}
	return ""
}

// leastLoadedWorker prefers permanent workers. It returns nil if no worker may run the companion.
func (load companionLoad) leastLoadedWorker(s *state.State, c *state.Job) (best *state.Worker, bestPool string) {
	var fewest int64
	for _, w := range s.Workers() {
		if avoidsFullDisk(s, c, w) {
			continue
		}
		n := load[companionsOn{w.Num, c.Spec.GetCompanion().GetKind()}]
		isBetter := best == nil || cmp.Or(comparePermanentFirst(w, best), cmp.Compare(n, fewest)) < 0
		if w.Status != state.NodeReady || n >= max(leastCompanions, w.Capacity.CPUMilli/1000) || !isBetter || !c.Place.Matches(w) {
			continue
		}
		if pool, ok := s.Pools().FirstPoolOn(c, w); ok {
			best, bestPool, fewest = w, pool, n
		}
	}
	return best, bestPool
}

// explainCompanion says what a companion does or waits for. shown is the state of the job that was asked about.
func explainCompanion(s *state.State, c *state.Job, shown volleyv1.JobState) *volleyv1.ExplainJobResponse {
	what := fmt.Sprint("job ", c.Spec.GetCompanion().GetJob())
	r := &volleyv1.ExplainJobResponse{State: shown, Tier: volleyv1.WaitTier_WAIT_TIER_DISPATCHING}
	work, table := "read its records", tableWrittenBy(s, c)
	if table != "" {
		work = "write its table of results"
	} else if c.Spec.GetCompanion().GetProbesNode() {
		work = "look at the data and packages there"
	}
	if l := s.Lease(c.FirstLease()); l != nil {
		r.Reason = fmt.Sprintf("%s waits for node %s to %s", what, s.Worker(l.Worker).Name(), work)
		return r
	}
	r.Reason = fmt.Sprintf("%s waits for a node to %s: none of its nodes is ready, runs this version of volley and has room for that", what, work)
	explainMachines(s, c, what, r)
	live, _ := s.JobIndex().Companions()
	for id := range live.Below(c.ID) {
		if earlier := s.Job(id); table != "" && tableWrittenBy(s, earlier) == table {
			r.Reason = fmt.Sprintf("%s waits for job %d, which writes the same table of results", what, earlier.Spec.GetCompanion().GetJob())
		}
	}
	return r
}
