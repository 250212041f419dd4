// SPDX-License-Identifier: Apache-2.0

package sharesim

import (
	"container/heap"
	"fmt"
	"slices"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// worker never fails. It starts what it is granted as soon as it has room, and reports at once.
type worker struct {
	run  *run
	name string
	// freeCPUs and freeGPUs are not used by running tasks.
	freeCPUs, freeGPUs int
	// leases are in the order of their first grants.
	leases []*lease
	inbox  []message
	// news is the next report, and seq the number of the last.
	news []*volleyv1.LeaseReport
	seq  uint64
}

// message is a grant or a revocation.
type message struct {
	grant  *volleyv1.Grant
	revoke *volleyv1.Revoke
}

type lease struct {
	id        uint64
	job       *submitted
	worker    *worker
	parallel  int
	unstarted []uint64
	running   []*task
}

func newWorker(r *run, n int) *worker {
	w := &worker{run: r, name: fmt.Sprintf("node%d", n), freeCPUs: cpusPerNode}
	if n >= cpuNodes {
		w.freeGPUs = gpusPerNode
	}
	return w
}

func (w *worker) hello() *journalv1.Entry {
	h := &volleyv1.Hello{
		NodeId: w.name, Name: w.name, Epoch: 1,
		Capacity: &volleyv1.Resources{CpuMilli: 1000 * cpusPerNode, MemoryBytes: 256 << 30, Gpu: int64(w.freeGPUs)},
	}
	for i := range w.freeGPUs {
		h.Devices = append(h.Devices, &volleyv1.Device{Uuid: fmt.Sprintf("%s-gpu%d", w.name, i), Name: "NVIDIA H100", MemoryBytes: 80 << 30, NumaNode: -1})
	}
	return &journalv1.Entry{Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{Hello: h}}}
}

func (w *worker) receive(m message) { w.inbox = append(w.inbox, m) }

// handleMessages reports whether the scheduler has to plan again, because tasks were given back.
func (w *worker) handleMessages() (revoked bool) {
	if len(w.inbox) == 0 {
		return false
	}
	for _, m := range w.inbox {
		if m.grant != nil {
			w.addGrant(m.grant)
		} else {
			w.revoke(m.revoke)
			revoked = true
		}
	}
	w.inbox = w.inbox[:0]
	w.startTasks()
	return revoked
}

func (w *worker) findLease(id uint64) *lease {
	if i := slices.IndexFunc(w.leases, func(l *lease) bool { return l.id == id }); i >= 0 {
		return w.leases[i]
	}
	return nil
}

func (w *worker) addGrant(g *volleyv1.Grant) {
	l := w.findLease(g.GetLeaseId())
	if l == nil {
		l = &lease{id: g.GetLeaseId(), job: w.run.jobs[g.GetJob()], worker: w}
		w.leases = append(w.leases, l)
	}
	l.parallel = int(g.GetParallel())
	for runs := g.GetRuns(); len(runs) > 0; runs = runs[2:] {
		for i := range runs[1] {
			l.unstarted = append(l.unstarted, runs[0]+i)
		}
	}
}

// revoke returns tasks that have not started. Those that are killed lose the work since their last
// checkpoint.
func (w *worker) revoke(m *volleyv1.Revoke) {
	l := w.findLease(m.GetLeaseId())
	set, err := sharding.ParsePacked(m.GetRuns())
	if l == nil || err != nil {
		return
	}
	revoked := func(i uint64) bool { return set.Empty() || set.Contains(i) }
	l.unstarted = slices.DeleteFunc(l.unstarted, func(i uint64) bool {
		if revoked(i) {
			w.news = append(w.news, &volleyv1.LeaseReport{LeaseId: l.id, Returned: []uint64{i, 1}})
		}
		return revoked(i)
	})
	for _, t := range slices.Clone(l.running) {
		if m.GetKill() && revoked(t.index) {
			heap.Remove(&w.run.tasks, t.position)
			w.endTask(t, volleyv1.Outcome_OUTCOME_KILLED)
			w.run.meter.taskPreempted(l.job.Job, w.run.now-t.savedAt)
			w.run.observe(TaskPreempted, l.job, t.index)
		}
	}
}

// startTasks starts what there is room for, and forgets leases that are used up.
func (w *worker) startTasks() {
	w.leases = slices.DeleteFunc(w.leases, func(l *lease) bool { return len(l.unstarted)+len(l.running) == 0 })
	for _, l := range w.leases {
		j, now := l.job, w.run.now
		for len(l.unstarted) > 0 && len(l.running) < l.parallel && j.CPUs <= w.freeCPUs && j.GPUs <= w.freeGPUs {
			i := l.unstarted[0]
			t := &task{lease: l, index: i, startedAt: now, savedAt: now, endsAt: now + j.Tasks[i] - j.saved[i].done}
			l.unstarted, l.running = l.unstarted[1:], append(l.running, t)
			w.freeCPUs, w.freeGPUs = w.freeCPUs-j.CPUs, w.freeGPUs-j.GPUs
			w.news = append(w.news, &volleyv1.LeaseReport{LeaseId: l.id, Started: []uint64{i, 1}})
			w.schedule(t)
			w.run.meter.taskStarted(j.Job)
			w.run.observe(TaskStarted, j, i)
		}
	}
}

// schedule queues the task for its next checkpoint, or its end.
func (w *worker) schedule(t *task) {
	t.due = t.endsAt
	if every := w.run.opts.CheckpointEvery; every > 0 {
		t.due = min(t.due, t.savedAt+every)
	}
	heap.Push(&w.run.tasks, t)
}

// saveOrEnd handles a task that is due.
func (w *worker) saveOrEnd(t *task) {
	j, now := t.lease.job, w.run.now
	if now == t.endsAt {
		w.endTask(t, volleyv1.Outcome_OUTCOME_UNSPECIFIED)
		w.run.meter.taskEnded(j.Job)
		w.run.observe(TaskEnded, j, t.index)
		w.startTasks()
		return
	}
	c := checkpoint{number: j.saved[t.index].number + 1, done: j.Tasks[t.index] - (t.endsAt - now)}
	j.saved[t.index], t.savedAt = c, now
	w.news = append(w.news, &volleyv1.LeaseReport{
		LeaseId: t.lease.id, Saved: []uint64{t.index, 1}, SavedNumber: []uint64{c.number}, SavedMs: []int64{unixMS(now)},
	})
	w.schedule(t)
}

func (w *worker) endTask(t *task, outcome volleyv1.Outcome) {
	l := t.lease
	l.running = slices.DeleteFunc(l.running, func(o *task) bool { return o == t })
	w.freeCPUs, w.freeGPUs = w.freeCPUs+l.job.CPUs, w.freeGPUs+l.job.GPUs
	w.news = append(w.news, &volleyv1.LeaseReport{
		LeaseId: l.id, Finished: []uint64{t.index, 1}, Outcome: []uint32{uint32(outcome)},
		StartMs: []int64{unixMS(t.startedAt)}, DurationUs: []uint64{uint64((w.run.now - t.startedAt).Microseconds())},
	})
}

// takeReport returns the news as an entry; nil: there are none.
func (w *worker) takeReport() *journalv1.Entry {
	if len(w.news) == 0 {
		return nil
	}
	w.seq++
	report := &volleyv1.Report{Seq: w.seq, Leases: w.news}
	w.news = nil
	return &journalv1.Entry{Op: &journalv1.Entry_WorkerReport{WorkerReport: &journalv1.WorkerReport{
		NodeId: w.name, Epoch: 1, Session: w.run.state.WorkerByNode(w.name).Session, Report: report,
	}}}
}
