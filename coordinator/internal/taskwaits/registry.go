// SPDX-License-Identifier: Apache-2.0

package taskwaits

import (
	"cmp"
	"slices"
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/job/pausescope"
	"github.com/volley-batch/volley/internal/text"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/legacy"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// maxOfWorker bounds what is kept of one report, and maxOfJob Job.waits.
	maxOfWorker, maxOfJob = 4096, 8
	// maxDetail is in bytes.
	maxDetail = 300
	// maxWarnings bounds Job.task_warnings.
	maxWarnings = 4
)

// PauseID names a limit, or a part of it as Wait.key does.
type PauseID struct {
	Limit, Key string
	// Rate and Job are set if the pause is only that job's wait for a rate.
	Rate string
	Job  uint64
}

// IDOf returns what a pause applies to.
func IDOf(p *volleyv1.Pause) PauseID {
	id := PauseID{Limit: p.GetLimit(), Key: pausescope.KeyOf(p), Rate: p.GetRate()}
	if id.Rate != "" {
		id.Job = p.GetJob()
	}
	return id
}

// Registry has the waits of all workers, by their numbers.
type Registry struct {
	// Silences has the tasks that show no progress, and wait for nothing that Volley knows.
	Silences Silences

	mu       sync.Mutex
	tasks    map[uint32]map[uint64][]*volleyv1.TaskWait // then by lease
	disks    map[uint32]*volleyv1.Wait
	pauses   map[PauseID]*volleyv1.Pause
	onChange func()

	warnings map[uint32][]*volleyv1.TaskWarning
	// jobWarnings are the coordinator's own, by job.
	jobWarnings map[uint64]*volleyv1.Finding
}

// New returns a registry in which nothing waits.
func New() *Registry {
	return &Registry{
		tasks: map[uint32]map[uint64][]*volleyv1.TaskWait{}, disks: map[uint32]*volleyv1.Wait{}, onChange: func() {},
		warnings: map[uint32][]*volleyv1.TaskWarning{}, jobWarnings: map[uint64]*volleyv1.Finding{},
	}
}

// OnChange sets a function that is called when the result of OfJob may have changed. It must not block.
func (r *Registry) OnChange(f func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.onChange = f
}

// update calls change under the lock, and onChange if that returns true.
func (r *Registry) update(change func() bool) {
	r.mu.Lock()
	changed, onChange := change(), r.onChange
	r.mu.Unlock()
	if changed {
		onChange()
	}
}

// SetTasks replaces the waiting tasks of a worker, and keeps the list.
func (r *Registry) SetTasks(worker uint32, list []*volleyv1.TaskWait) {
	byLease := map[uint64][]*volleyv1.TaskWait{}
	for _, t := range list[:min(len(list), maxOfWorker)] {
		if t.GetWait() != nil {
			t.Wait.Detail = text.Clip(t.Wait.GetDetail(), maxDetail)
			byLease[t.GetLeaseId()] = append(byLease[t.GetLeaseId()], t)
		}
	}
	r.update(func() bool { return setOrDelete(r.tasks, worker, byLease, len(byLease) > 0) })
}

// SetWarnings replaces the warnings of a worker, and keeps the list.
func (r *Registry) SetWarnings(worker uint32, list []*volleyv1.TaskWarning) {
	list = list[:min(len(list), maxOfWorker)]
	for _, w := range list {
		w.Finding = legacy.FindingOfTaskWarning(w)
		if proto.Size(w.GetFinding()) > finding.MaxTextBytes {
			w.Finding = finding.Unnamed.New("", text.Clip(w.GetText(), maxDetail))
		}
		w.Text = text.Clip(w.GetText(), maxDetail)
	}
	r.update(func() bool { return setOrDelete(r.warnings, worker, list, len(list) > 0) })
}

// SetJobWarning replaces what the coordinator itself has found of a running job; nil: nothing.
func (r *Registry) SetJobWarning(job uint64, f *volleyv1.Finding) {
	r.update(func() bool {
		hasChanged := !proto.Equal(r.jobWarnings[job], f)
		delete(r.jobWarnings, job)
		if f != nil {
			r.jobWarnings[job] = f
		}
		return hasChanged
	})
}

// WarningsOf returns Job.task_warnings. Only workers that hold tasks of the job are heard.
func (r *Registry) WarningsOf(st *state.State, j *state.Job) (list []*volleyv1.TaskWarning) {
	r.mu.Lock()
	defer r.mu.Unlock()
	addJobWarning := func(job uint64) {
		if f := r.jobWarnings[job]; f != nil && len(list) < maxWarnings {
			list = append(list, &volleyv1.TaskWarning{Job: job, Text: finding.Sentence(f), Finding: f})
		}
	}
	addJobWarning(j.ID)
	if len(r.jobWarnings) > 0 && j.IsFlow() {
		for _, step := range j.FlowRun().GetSteps() {
			addJobWarning(step.GetJob())
		}
	}
	if len(r.warnings) == 0 {
		return list
	}
	for _, l := range leasesOf(st, j, nil) {
		for _, w := range r.warnings[l.Worker] {
			isSame := func(other *volleyv1.TaskWarning) bool { return other.GetText() == w.GetText() }
			if w.GetJob() != l.Job || len(list) == maxWarnings || slices.ContainsFunc(list, isSame) {
				continue
			}
			named := proto.CloneOf(w)
			named.Task = nameOfTask(st.Job(l.Job), w.GetIndex())
			named.Index = st.Job(l.Job).IndexAt(w.GetIndex())
			named.Node = st.Worker(l.Worker).Name()
			named.Finding.Values = append(named.Finding.Values, &volleyv1.FindingValue{Name: "task", Value: named.Task}, &volleyv1.FindingValue{Name: "node", Value: named.Node})
			list = append(list, named)
		}
	}
	return list
}

func nameOfTask(j *state.Job, position uint64) string {
	if j.Array || j.MultiNode() != nil {
		return j.TaskID(position)
	}
	return j.IDString()
}

// SetDisk replaces the shortage that keeps a worker from starting tasks. One without a path is none.
func (r *Registry) SetDisk(worker uint32, d *volleyv1.DiskShortage) {
	wait := &volleyv1.Wait{Kind: volleyv1.WaitKind_WAIT_KIND_DISK, Detail: render.DiskShortage(d)}
	r.update(func() bool { return setOrDelete(r.disks, worker, wait, d.GetPath() != "") })
}

// SetSilences replaces the silent tasks of a worker, and keeps the list.
func (r *Registry) SetSilences(worker uint32, list []*volleyv1.TaskSilence) {
	r.update(func() bool { return r.Silences.replaceReport(worker, list) })
}

// setOrDelete reports whether m may have changed.
func setOrDelete[V any](m map[uint32]V, worker uint32, value V, set bool) bool {
	_, had := m[worker]
	if set {
		m[worker] = value
	} else {
		delete(m, worker)
	}
	return had || set
}

// ForgetWorker is called when a session has ended.
func (r *Registry) ForgetWorker(worker uint32) {
	r.SetTasks(worker, nil)
	r.SetDisk(worker, nil)
	r.SetSilences(worker, nil)
	r.SetWarnings(worker, nil)
}

// SetPauses replaces the pauses of limits, and keeps the map.
func (r *Registry) SetPauses(pauses map[PauseID]*volleyv1.Pause) {
	r.update(func() bool {
		r.pauses = pauses
		return true
	})
}

// OfJob returns Job.waits, or those of one task.
func (r *Registry) OfJob(st *state.State, j *state.Job, task *uint64) []*volleyv1.Wait {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.tasks)+len(r.disks)+len(j.Postponed()) == 0 {
		return nil
	}
	var all []*volleyv1.Wait
	for _, l := range leasesOf(st, j, task) {
		r.eachOfLease(l, task, func(w *volleyv1.Wait, tasks uint64) {
			w = proto.CloneOf(w)
			w.Node, w.Tasks = st.Worker(l.Worker).Name(), tasks
			all = append(all, w)
		})
	}
	for _, p := range j.Postponed() {
		w := &volleyv1.Wait{Kind: volleyv1.WaitKind_WAIT_KIND_PAUSE, Limit: p.Pause.GetLimit(), Key: p.Pause.GetKey(), Until: p.Pause.GetUntil(), Tasks: 1}
		if task == nil {
			w.Tasks = p.Tasks.Len()
		}
		if task == nil || p.Tasks.Contains(*task) {
			all = append(all, w)
		}
	}
	all = mergeByCause(all)
	for _, w := range all {
		if w.GetRate() != "" {
			continue
		}
		p := r.pauses[PauseID{Limit: w.GetLimit(), Key: w.GetKey()}]
		w.Until = cmp.Or(p.GetUntil(), w.GetUntil())
		if p.GetJob() == j.ID { // the answer to another job's request is as private as that job
			w.Detail = p.GetReason()
		}
	}
	return all
}

// leasesOf returns the leases of a job. For a whole sweep of multi-node jobs, they are those of its points.
func leasesOf(st *state.State, j *state.Job, task *uint64) (list []*state.Lease) {
	for _, id := range j.Leases() {
		list = append(list, st.Lease(id))
	}
	for i := range j.GrantedPoints() {
		if point := st.LivePointJob(j, i); point != nil && task == nil {
			list = append(list, leasesOf(st, point, nil)...)
		}
	}
	return list
}

// mergeByCause adds up the waits for the same thing, and returns those with the most tasks.
func mergeByCause(all []*volleyv1.Wait) (merged []*volleyv1.Wait) {
	type cause struct {
		kind       volleyv1.WaitKind
		limit, key string
	}
	byCause := map[cause]*volleyv1.Wait{}
	for _, w := range all {
		c := cause{w.GetKind(), w.GetLimit(), w.GetKey()}
		if first := byCause[c]; first != nil {
			first.Tasks, first.Since = first.GetTasks()+w.GetTasks(), min(first.GetSince(), cmp.Or(w.GetSince(), first.GetSince()))
		} else {
			byCause[c], merged = w, append(merged, w)
		}
	}
	slices.SortStableFunc(merged, func(a, b *volleyv1.Wait) int { return cmp.Compare(b.GetTasks(), a.GetTasks()) })
	return merged[:min(len(merged), maxOfJob)]
}

// eachOfLease calls f for the waits of a lease, or of one task if the lease holds that. Called under mu.
func (r *Registry) eachOfLease(l *state.Lease, task *uint64, f func(w *volleyv1.Wait, tasks uint64)) {
	if task != nil && !l.Holds(*task) {
		return
	}
	ofUnstarted := r.disks[l.Worker]
	for _, t := range r.tasks[l.Worker][l.ID] {
		switch {
		case t.GetCount() == 0:
			ofUnstarted = cmp.Or(ofUnstarted, t.GetWait())
		case task == nil && l.Holds(t.GetIndex()):
			f(t.GetWait(), t.GetCount())
		case task != nil && *task >= t.GetIndex() && *task-t.GetIndex() < t.GetCount():
			f(t.GetWait(), 1)
		}
	}
	switch {
	case ofUnstarted == nil:
	case task == nil && l.Remaining() > l.Running():
		f(ofUnstarted, l.Remaining()-l.Running())
	case task != nil && !l.IsRunning(*task):
		f(ofUnstarted, 1)
	}
}

// OfLease returns how many tasks of a lease wait, and until when at most, in Unix milliseconds; 0: not known.
func (r *Registry) OfLease(l *state.Lease) (tasks uint64, until int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	isKnown := true
	r.eachOfLease(l, nil, func(w *volleyv1.Wait, n uint64) {
		tasks, until, isKnown = tasks+n, max(until, w.GetUntil()), isKnown && w.GetUntil() > 0
	})
	if !isKnown {
		return tasks, 0
	}
	return tasks, until
}

// CountStalledTransfers returns how many tasks of a worker wait because their files cannot be fetched or stored.
func (r *Registry) CountStalledTransfers(st *state.State, worker uint32) (tasks uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id := range r.tasks[worker] {
		l := st.Lease(id)
		if l == nil {
			continue
		}
		r.eachOfLease(l, nil, func(w *volleyv1.Wait, n uint64) {
			switch w.GetKind() {
			case volleyv1.WaitKind_WAIT_KIND_OUTPUT_STORE, volleyv1.WaitKind_WAIT_KIND_CHECKPOINT_STORE, volleyv1.WaitKind_WAIT_KIND_INPUTS:
				tasks += n
			}
		})
	}
	return tasks
}

// AllWaitSince returns since when all running tasks of a job have waited, in Unix milliseconds; 0: one of them works.
func (r *Registry) AllWaitSince(st *state.State, j *state.Job) (since int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.tasks) == 0 {
		return 0
	}
	for _, l := range leasesOf(st, j, nil) {
		waiting := uint64(0)
		for _, t := range r.tasks[l.Worker][l.ID] {
			if l.IsRunning(t.GetIndex()) {
				waiting, since = waiting+t.GetCount(), max(since, t.GetWait().GetSince())
			}
		}
		if waiting < l.Running() {
			return 0
		}
	}
	return since
}
