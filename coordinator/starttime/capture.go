// SPDX-License-Identifier: Apache-2.0

package starttime

import (
	"math"
	"slices"

	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Bounds of a Model.
const (
	// A cluster with more nodes or running tasks is sampled. A single node may exceed sampleSlots, but
	// there is no estimate beyond maxSlots.
	sampleNodes, sampleSlots, maxSlots = 64, 1024, 8192
	// maxClasses bounds the waiting classes, in the fair order, and maxDemands their different needs.
	maxClasses, maxDemands = 4096, 256
	// maxJobsOfClass are looked at; the others of the class are taken to be like them.
	maxJobsOfClass = 4
	// Jobs to come are like the newest maxArrivals of the last arrivalWindowMS, if there are minArrivals.
	minArrivals, maxArrivals = 8, 256
	arrivalWindowMS          = 12 * 3_600_000
	// burstMS: jobs that an owner submits within this time are one arrival.
	burstMS = 60_000
)

// Capture copies what decides when the next task of the job starts. now is in Unix milliseconds. It returns
// nil if the job does not wait for room, has several nodes or falls under a compute reservation, or if the
// cluster is beyond the bounds of a Model.
func Capture(s *state.State, j *state.Job, now int64) *Model {
	return CaptureWithWaits(s, j, now, func(*state.Lease) (uint64, int64) { return 0, 0 })
}

// WaitsOf returns how many tasks of a lease wait for a store, a disk or a pause, and until when, in Unix
// milliseconds; 0: not known.
type WaitsOf func(*state.Lease) (tasks uint64, until int64)

// CaptureWithWaits is Capture for a caller who knows which tasks do not get on.
func CaptureWithWaits(s *state.State, j *state.Job, now int64, waitsOf WaitsOf) *Model {
	if s.Disks().IsPaused(j) {
		return nil
	}
	if j.Ready() == 0 || j.Spec.GetMultiNode() != nil || j.WaitsForPermits() || roomUnderLimits(s, j) == 0 {
		return nil
	}
	if j.Shape.GPU == 0 && s.ShareSettings().Policy().GetComputeReservation() > 0 {
		return nil
	}
	c := &capturer{
		s: s, target: j, waitsOf: waitsOf, kind: j.Shape.UseKind(), now: max(now, s.Now()),
		m:        &Model{seed: j.ID, halfLife: float64(s.ShareSettings().HalfLife()) / 1e3},
		accounts: map[*state.Account]int{}, batches: map[uint64]int{}, demands: map[state.ClassKey]*demand{},
	}
	if !c.sampleWorkers() {
		return nil
	}
	c.history = newHistory(s, c.kind)
	c.addRunning()
	c.m.target = c.batchOf(j)
	if !c.addWaiting() || c.m.batches[c.m.target].demand == nil {
		return nil
	}
	c.m.batches[c.m.target].waiting = 1
	c.addArrivals()
	return c.m
}

// roomUnderLimits is how many more tasks of the job may run at once.
func roomUnderLimits(s *state.State, j *state.Job) uint64 {
	left, _ := s.QuotaLeft(j)
	return min(left, j.ConcurrencyLeft())
}

// capturer fills a Model.
type capturer struct {
	s       *state.State
	m       *Model
	target  *state.Job
	kind    state.UseKind
	now     int64
	history *history
	waitsOf WaitsOf

	// workers are the nodes of the model. Each stands for scale nodes, and so does each task.
	workers []*state.Worker
	scale   float64
	// accounts and batches have positions in the model, the latter by job.
	accounts map[*state.Account]int
	batches  map[uint64]int
	demands  map[state.ClassKey]*demand
}

// fitsOn returns a test of whether an empty worker could run a task of the job.
func (c *capturer) fitsOn(j *state.Job) func(*state.Worker) bool {
	keptOff := j.Shape.GPU == 0 && c.s.KeepsOffDevices(j.Spec.GetQueue(), j.Shape, &j.Place)
	return func(w *state.Worker) bool {
		whole := w.EmptyRoom()
		return w.Status == state.NodeReady && (!keptOff || !w.HasDevices()) && j.Place.Matches(w) && whole.Fits(j.Shape) > 0
	}
}

// sampleWorkers chooses the nodes of the model, and reports whether there are any.
func (c *capturer) sampleWorkers() bool {
	var usable []*state.Worker
	fits := c.fitsOn(c.target)
	for _, w := range c.s.Workers() {
		if fits(w) && c.s.StaysFor(w, c.target.TimeNeeded()) {
			usable = append(usable, w)
		}
	}
	slots, n := uint64(0), min(len(usable), sampleNodes)
	for i := range n {
		slots += c.slotsOn(usable[i*len(usable)/n])
	}
	if slots > sampleSlots {
		n = max(n*sampleSlots/int(slots), 1)
	}
	slots = 0
	for i := range n {
		w := usable[i*len(usable)/n]
		c.workers, slots = append(c.workers, w), slots+c.slotsOn(w)
	}
	c.scale = float64(len(usable)) / float64(max(n, 1))
	return n > 0 && slots <= maxSlots
}

func (c *capturer) slotsOn(w *state.Worker) (slots uint64) {
	for _, id := range w.Leases() {
		slots += c.s.Lease(id).Charged()
	}
	return slots
}

func capacityOf(w *state.Worker) resources {
	gpus := w.Capacity.GPU
	for i := range w.Devices() {
		if st := w.Devices()[i].State(); st == volleyv1.DeviceState_DEVICE_STATE_CORDONED || st == volleyv1.DeviceState_DEVICE_STATE_FAILED {
			gpus--
		}
	}
	return resources{w.Capacity.CPUMilli, w.Capacity.Memory, max(gpus, 0) * state.WholeDevice}
}

func needOn(w *state.Worker, shape state.Shape) resources {
	if shape.Exclusive {
		return capacityOf(w)
	}
	return resources{shape.CPUMilli, shape.Memory, shape.GPU * int64(shape.Share)}
}

// addRunning adds the nodes and their tasks.
func (c *capturer) addRunning() {
	m := c.m
	ages, counts := map[int]float64{}, map[int]float64{}
	for node, w := range c.workers {
		m.free = append(m.free, capacityOf(w))
		for _, id := range w.Leases() {
			l := c.s.Lease(id)
			t := runningTask{batch: c.batchOf(c.s.Job(l.Job)), node: node, need: needOn(w, l.Need())}
			if l.Need().UseKind() == c.kind {
				t.amount = float64(state.TaskAmount(l.Need(), w)) * c.scale
			}
			if len(l.Numbers) == 0 { // ranks run side by side
				t.backlog = float64(l.Remaining()-l.Charged()-l.Lending()) / float64(max(l.Charged(), 1))
			}
			starts := c.s.Starts(l, int(l.Charged()))
			waiting, delay := c.delayOf(l)
			for range l.Lending() {
				lender := runningTask{batch: t.batch, node: node, need: resources{memory: t.need.memory}, delay: delay}
				m.running = append(m.running, lender)
				m.free[node].add(lender.need, -1)
			}
			for i := range int(l.Charged()) {
				if t.age = 0; i < len(starts) {
					t.age = float64(max(c.now-starts[i], 0)) / 1e3
				}
				t.delay = 0
				if uint64(i)+l.Lending() < waiting {
					t.age, t.delay = 0, delay // its age says nothing about its work
				}
				m.running = append(m.running, t)
				m.free[node].add(t.need, -1)
				ages[t.batch], counts[t.batch] = ages[t.batch]+t.age, counts[t.batch]+1
			}
		}
	}
	for b, n := range counts {
		m.batches[b].durations.oldest = ages[b] / n
	}
}

// delayOf returns how many tasks of a lease wait, and for how many seconds. A wait without a known end outlasts every run.
func (c *capturer) delayOf(l *state.Lease) (tasks uint64, seconds float64) {
	tasks, until := c.waitsOf(l)
	if until == 0 {
		return tasks, horizon
	}
	return tasks, float64(max(until-c.now, 0)) / 1e3
}

// accountOf returns the position of an account, and adds it if it is new.
func (c *capturer) accountOf(a *state.Account) int {
	if at, ok := c.accounts[a]; ok {
		return at
	}
	group := len(c.m.accounts)
	if a.Group() != a {
		group = c.accountOf(a.Group())
	}
	c.accounts[a] = len(c.m.accounts)
	c.m.accounts = append(c.m.accounts, account{group: group, weight: float64(a.Weight()), held: float64(a.Held(c.kind)), used: 1000 * a.UsedSeconds(c.kind)})
	return c.accounts[a]
}

// batchOf returns the position of the batch of a job that has not ended, and adds it if it is new.
func (c *capturer) batchOf(j *state.Job) int {
	if at, ok := c.batches[j.ID]; ok {
		return at
	}
	c.batches[j.ID] = len(c.m.batches)
	c.m.batches = append(c.m.batches, c.newBatch(j, c.s.Account(j.Owner()), j.Ready()))
	return c.batches[j.ID]
}

func (c *capturer) newBatch(j *state.Job, owner *state.Account, tasks uint64) batch {
	b := batch{
		owner: c.accountOf(owner), tier: c.s.Queue(j.Spec.GetQueue()).GetTier(), priority: j.Priority(), job: j.ID,
		durations: c.history.durationsOf(j, j.Leased() > 0),
	}
	if tasks > 0 && j.Shape.UseKind() == c.kind && !j.WaitsForPermits() {
		b.demand, b.waiting, b.room = c.demandOf(j), float64(tasks)/c.scale, float64(roomUnderLimits(c.s, j))/c.scale
	}
	return b
}

// demandOf returns what the job's tasks need; nil: they fit on no node of the model.
func (c *capturer) demandOf(j *state.Job) *demand {
	key := j.Class()
	key.Owner, key.Priority = state.Owner{}, 0
	if d, ok := c.demands[key]; ok || len(c.demands) > maxDemands {
		return d
	}
	d, fits := &demand{need: make([]resources, len(c.workers))}, c.fitsOn(j)
	for node, w := range c.workers {
		if fits(w) {
			d.need[node], d.amount = needOn(w, j.Shape), float64(state.TaskAmount(j.Shape, w))*c.scale
		}
	}
	if d.amount == 0 {
		d = nil
	}
	c.demands[key] = d
	return d
}

// addWaiting adds the classes of the job's kind, and reports whether they are within the bounds.
func (c *capturer) addWaiting() bool {
	classes := 0
	for _, line := range c.s.Lines() {
		if line.Kind != c.kind {
			continue
		}
		for _, g := range line.Groups() {
			for _, owner := range g.Contenders() {
				if classes += len(owner.Classes()); classes > maxClasses {
					return false
				}
				for _, class := range owner.Classes() {
					c.addClass(class)
				}
			}
		}
	}
	return len(c.demands) <= maxDemands
}

// addClass adds the waiting jobs of a class. The owner's later jobs matter too if they are of another
// class: they pass the target while it finds no room, and use up the owner's share.
func (c *capturer) addClass(class *state.Class) {
	jobs := class.Jobs()
	if class.Key.Owner == c.target.Owner() {
		older, _ := slices.BinarySearch(jobs, c.target.ID)
		if c.addJobs(jobs[:older]); class.Key == c.target.Class() {
			return
		}
		jobs = jobs[older:]
	}
	c.addJobs(jobs)
}

// addJobs adds waiting jobs of one class. The last one that is looked at also stands for those after it.
func (c *capturer) addJobs(jobs []uint64) {
	looked := min(len(jobs), maxJobsOfClass)
	for _, id := range jobs[:looked] {
		c.batchOf(c.s.Job(id))
	}
	if rest := len(jobs) - looked; rest > 0 {
		last := &c.m.batches[c.batches[jobs[looked-1]]]
		last.waiting += float64(rest) * float64(c.s.Job(jobs[looked+rest/2]).Ready()) / c.scale
	}
}

// addArrivals adds recent jobs as patterns of those to come.
func (c *capturer) addArrivals() {
	m, since := c.m, max(c.history.since, c.now-arrivalWindowMS)
	type burst struct {
		batch int
		began int64
	}
	bursts := map[state.Owner]burst{}
	for _, j := range c.history.jobs {
		if j.Created < since {
			break
		}
		owner := c.s.Account(j.Owner())
		switch last, ok := bursts[j.Owner()]; {
		case owner == nil:
		case ok && last.began-j.Created < burstMS && m.batches[last.batch].demand == c.demandOf(j):
			m.batches[last.batch].waiting += float64(j.Size) / c.scale
		case len(m.arrivals) == maxArrivals:
			since = j.Created + 1
		default:
			b := c.newBatch(j, owner, j.Size)
			b.job = math.MaxUint64
			bursts[j.Owner()], m.arrivals, m.batches = burst{len(m.batches), j.Created}, append(m.arrivals, len(m.batches)), append(m.batches, b)
		}
	}
	// People who have all just submitted will not go on at that rate.
	const minWindow = 3600
	if len(m.arrivals) >= minArrivals {
		m.arrivalGap = max(float64(c.now-since)/1e3, minWindow) / float64(len(m.arrivals))
	}
}
