// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

var preemptionSeeds = flag.Uint64("preemption-seeds", 15, "how many random clusters TestPreemptionKeepsItsRules runs")

// preemptionOracle watches the decisions of a cluster.
type preemptionOracle struct {
	*preemptCluster
	maxLostMS, minRunMS int64
	// budget is in thousandths of a CPU times milliseconds.
	budget int64
	// saved is the time of each task's last checkpoint; stopped has the attempt that was preempted last.
	saved   map[state.TaskRef]int64
	stopped map[state.TaskRef]uint32
	// owed is, by job, for how many tasks or nodes room was made that have not started since.
	owed map[uint64]int
	// givenUp is the part of it whose room was released at a quota, as when a task had started before it was asked
	// back. The same plan has to make that room again.
	givenUp map[uint64]int
	// losses are pairs of time and cost. cost is that of the stops since the last KeepRoom.
	losses [][2]int64
	cost   int64
	stops  int
}

func (o *preemptionOracle) tierOf(j *state.Job) int32 { return o.st.Queue(j.Spec.GetQueue()).GetTier() }

func (o *preemptionOracle) kept(job uint64) (n int) {
	for _, k := range o.st.Preemptions().KeptFor(job) {
		n += int(k.Count)
	}
	return n
}

func (o *preemptionOracle) see(e *journalv1.Entry) {
	switch op := e.GetOp().(type) {
	case *journalv1.Entry_Preempt:
		o.seeStop(op.Preempt)
	case *journalv1.Entry_KeepRoom:
		o.seeKeepRoom(op.KeepRoom)
	case *journalv1.Entry_GangGrant:
		delete(o.owed, op.GangGrant.GetJob())
	case *journalv1.Entry_Grant:
		started := int(op.Grant.GetParallel())
		if l := o.st.Lease(op.Grant.GetLeaseId()); l != nil {
			started -= int(l.Slots())
		}
		o.owed[op.Grant.GetJob()] = max(o.owed[op.Grant.GetJob()]-started, 0)
	}
}

func (o *preemptionOracle) seeStop(op *journalv1.Preempt) {
	o.stops++
	l := o.st.Lease(op.GetLeaseId())
	j, waiting := o.st.Job(l.Job), o.st.Job(op.GetForJob())
	reclaim := o.tierOf(j) == o.tierOf(waiting)
	if o.tierOf(j) > o.tierOf(waiting) || reclaim && (j.Owner() == waiting.Owner() || len(o.st.ShareSettings().Policy().GetReclaimPools()) == 0) {
		o.tb.Fatalf("job %d may not be stopped for job %d", j.ID, waiting.ID)
	}
	for _, id := range j.Leases() {
		for t := range o.st.TasksOf(o.st.Lease(id)) {
			if j.MultiNode() == nil && (id != l.ID || t.Index != op.GetIndex()) {
				continue
			}
			ref := state.TaskRef{Job: j.ID, Index: t.Index}
			lost, again := o.now-max(t.Started, o.saved[ref]), o.stopped[ref] != 0 && o.stopped[ref] == l.Attempt-1
			if lost > o.maxLostMS || (reclaim || again) && o.now-t.Started < o.minRunMS {
				o.tb.Fatalf("task %v is stopped after %d ms, and loses %d", ref, o.now-t.Started, lost)
			}
			o.stopped[ref] = l.Attempt
			o.cost += lost * t.Need.CPUMilli
		}
	}
}

func (o *preemptionOracle) seeKeepRoom(op *journalv1.KeepRoom) {
	var before int64
	for _, loss := range o.losses {
		if loss[0] > o.now-hourMS {
			before += loss[1]
		}
	}
	if o.cost > 0 && before > 0 && before+o.cost > o.budget {
		o.tb.Fatalf("%d is lost after %d in this hour, the budget is %d", o.cost, before, o.budget)
	}
	o.losses, o.cost = append(o.losses, [2]int64{o.now, o.cost}), 0
	for _, room := range op.GetRooms() {
		more := int(room.GetCount())
		for _, k := range o.st.Preemptions().KeptOn(room.GetWorker()) {
			more -= int(k.Count) * b2i(k.Job == op.GetJob())
		}
		job := op.GetJob()
		if more > 0 {
			again := min(more, o.givenUp[job])
			o.owed[job], o.givenUp[job] = o.owed[job]+more-again, o.givenUp[job]-again
		} else if quota, _ := o.st.QuotaLeft(o.st.Job(job)); quota == 0 {
			o.givenUp[job] = max(o.owed[job]-o.kept(job)-more, 0)
		}
	}
}

// check compares, after a full plan, the room that is kept with the tasks that wait.
func (o *preemptionOracle) check() {
	clear(o.givenUp)
	for _, id := range o.st.JobIDs() {
		j := o.st.Job(id)
		o.owed[id] = min(o.owed[id], int(j.Ready())) // the rest is in a backlog
		if o.owed[id] > o.kept(id) {
			o.tb.Fatalf("room was made for %d tasks of job %d that have not started, and is kept for %d", o.owed[id], id, o.kept(id))
		}
		// This plan may have granted tasks elsewhere, which the next one notices.
		if most := min(j.Size, max(j.Spec.GetConcurrency(), j.Size*uint64(b2i(j.Spec.GetConcurrency() == 0)))); o.kept(id) > int(most) {
			o.tb.Fatalf("room is kept for %d tasks of job %d, of which %d may run", o.kept(id), id, most)
		}
	}
}

func (o *preemptionOracle) submitRandom(r *rand.Rand) {
	spec, size := cpus2(int64(1+r.IntN(2)*r.IntN(4))), uint64(1+r.IntN(6))
	switch r.IntN(8) {
	case 0:
		spec = withGPUs(1+r.Int64N(2), 0)
	case 1:
		spec = withGPUs(1, uint32(250*(1+r.IntN(3))))
	case 2:
		spec.Resources.Exclusive = true
	case 3:
		spec.Resources.MemoryBytes = 1 << 33
	}
	switch r.IntN(6) {
	case 0:
		spec.MultiNode, size = &volleyv1.MultiNode{ShareWorkers: r.IntN(2) == 0}, 2+r.Uint64N(2)
	case 1:
		spec.Concurrency = 2
	}
	o.submit([]string{"ann", "bob", "cy"}[r.IntN(3)], []string{"", "", "urgent", "top"}[r.IntN(4)], size, spec)
}

// step does one thing at random.
func (o *preemptionOracle) step(r *rand.Rand) {
	var running []state.Task
	for _, w := range o.st.Workers() {
		running = slices.AppendSeq(running, o.st.Tasks(w))
	}
	switch n := r.IntN(20); {
	case n < 4:
		o.submitRandom(r)
	case n < 7:
		o.obey(1 + r.IntN(3))
	case n < 10:
		o.now += r.Int64N(120_000)
	case n == 10:
		o.changeLeader()
	case len(running) == 0:
	case n < 15:
		if t := running[r.IntN(len(running))]; t.Job.MultiNode() == nil {
			o.save(t.Job.ID, t.Index)
			o.saved[state.TaskRef{Job: t.Job.ID, Index: t.Index}] = o.now
		}
	default:
		o.end(running[r.IntN(len(running))], volleyv1.Outcome_OUTCOME_UNSPECIFIED)
	}
	o.now += 250
	o.decide(false)
	if r.IntN(2) == 0 {
		o.decide(true)
		o.check()
	}
	o.startUnrevoked(func() bool { return r.IntN(4) > 0 })
}

// startUnrevoked starts the tasks of some of the leases that no revoke is on its way to.
func (o *preemptionOracle) startUnrevoked(some func() bool) {
	for _, l := range o.leases() {
		if !slices.ContainsFunc(o.revokes, func(e state.RevokeEffect) bool { return e.Revoke.GetLeaseId() == l.ID }) && some() {
			o.start(l)
		}
	}
}

// TestPreemptionKeepsItsRules: in random clusters every stop is followed by a start of whom it was for, the
// bounds hold, and preemption comes to an end.
func TestPreemptionKeepsItsRules(t *testing.T) {
	t.Parallel()
	stops := 0
	for seed := range *preemptionSeeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 1))
			o := &preemptionOracle{
				preemptCluster: newPreemptCluster(t), maxLostMS: 60_000 << r.IntN(6), minRunMS: 60_000 * r.Int64N(3),
				saved: map[state.TaskRef]int64{}, stopped: map[state.TaskRef]uint32{}, owed: map[uint64]int{}, givenUp: map[uint64]int{},
			}
			o.before = o.see
			policy := &volleyv1.SharePolicy{MaxLostMs: &o.maxLostMS, MinRunMs: &o.minRunMS, LostBudgetMilli: new(uint32(10 << r.IntN(7)))}
			if r.IntN(2) == 0 {
				policy.ReclaimPools = []string{allPools}
			}
			if seed%3 == 2 {
				policy.ComputeReservation = 60
			}
			o.putPolicy(policy)
			if seed%2 == 1 {
				resource := state.QuotaResource(r.IntN(3))
				o.setQuota(state.UserSubject("*"), resource, [...]uint64{state.QuotaCPUs: 4000, state.QuotaGPUs: 2000, state.QuotaTasks: 3}[resource])
			}
			for i := range 2 + r.IntN(3) {
				var devices []*volleyv1.Device
				for d := range r.IntN(2) * 2 {
					devices = append(devices, device(fmt.Sprint("g", i, d), "A100"))
				}
				o.hello(fmt.Sprint("a", i), 4, devices...)
				o.budget += 4 * hourMS * int64(policy.GetLostBudgetMilli())
			}
			for range 100 {
				o.step(r)
			}
			// Without new jobs, and with no task ending or saving, all stops are soon over.
			var settled int
			for round := range 60 {
				o.obeyAll()
				o.run(0)
				o.check()
				o.obeyAll()
				if o.now += time.Minute.Milliseconds(); round == 40 {
					settled = o.stops
				}
			}
			if o.stops != settled || o.st.Preemptions().KeepsRoom() {
				t.Errorf("%d stops in the last 20 minutes; room is kept for jobs %v", o.stops-settled, o.st.Preemptions().Jobs())
			}
			stops += o.stops
		})
	}
	if t.Logf("%d stops", stops); stops < int(*preemptionSeeds) {
		t.Error("too few for a test")
	}
}
