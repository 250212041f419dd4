// SPDX-License-Identifier: Apache-2.0

package gpu

import (
	"cmp"
	"math/bits"
	"slices"
	"sync"
	"time"
)

// Tracker divides device usage among the tasks on each device. It is safe for concurrent use, and
// blocks only to read /proc for processes that it has not seen before.
type Tracker struct {
	mu     sync.Mutex
	now    func() time.Time
	owners *processOwners
	tasks  map[Key]*trackedTask
	cards  []trackedDevice
	// Time of the last sample.
	at time.Time
}

// trackedDevice is the tracker's view of one device.
type trackedDevice struct {
	// Part of the power reading that is this device's, in thousandths: that of
	// a GPU is shared by its MIG instances.
	power uint64
	tasks []*trackedTask
	// Of the last sample.
	milliwatts uint64
	energy     uint64
	hasEnergy  bool
	// charged is the energy charged to tasks that ended since the last sample, in millijoules.
	charged float64
	others  bystanders
}

// trackedTask is a task with its account.
type trackedTask struct {
	task  Task
	share uint64
	began time.Time
	// Up to when it is accounted for.
	until      time.Time
	lastActive time.Time
	shares     []deviceShare
	memory     uint64
	util       uint32
	// split is set if util is an equal share of the device's total.
	split bool
	// sampled is set once this tracker has sampled the task.
	sampled bool
	account account
	events  []Event
}

// deviceShare is what a task does on one device, in the current sample.
type deviceShare struct {
	device int
	// weight is the task's fraction of the device's work in the last sample, and seconds the time for
	// which it applies.
	weight, seconds float64
	memory, sm      uint64
	// It has a process on the device.
	seen  bool
	hasSM bool
	// guessed is set if weight is not based on a measurement.
	guessed bool
}

// NewTracker returns a tracker for the devices of a source.
func NewTracker(devices []Device) *Tracker { return newTracker(devices, "/proc") }

func newTracker(devices []Device, proc string) *Tracker {
	t := &Tracker{
		now: time.Now, owners: newOwners(proc),
		tasks: make(map[Key]*trackedTask), cards: make([]trackedDevice, len(devices)),
	}
	for i, d := range devices {
		t.cards[i].power = uint64(d.PowerMilli)
		if d.PowerMilli == 0 {
			t.cards[i].power = 1000
		}
	}
	return t
}

// Start opens the account of a task, whose process may already run. Starting a known task resets its
// account, unless it had no process yet; then only the process is recorded. Unknown devices are
// ignored.
func (t *Tracker) Start(task Task) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if old := t.tasks[task.Key]; old != nil {
		if old.task.PID == 0 && old.task.Cgroup == "" {
			old.task.PID, old.task.Cgroup = task.PID, task.Cgroup
			t.owners.add(task.Key, task.PID, task.Cgroup)
			return
		}
		t.remove(old)
	}
	now := t.now()
	k := &trackedTask{task: task, share: uint64(task.ShareMilli), began: now, until: now, lastActive: now}
	if k.share == 0 {
		k.share = 1000
	}
	for _, d := range task.Devices {
		if d < 0 || d >= len(t.cards) || slices.ContainsFunc(k.shares, func(h deviceShare) bool { return h.device == d }) {
			continue
		}
		k.shares = append(k.shares, deviceShare{device: d})
		t.cards[d].tasks = append(t.cards[d].tasks, k)
	}
	t.tasks[task.Key] = k
	t.owners.add(task.Key, task.PID, task.Cgroup)
}

// End closes the account of a task. It reports false for an unknown task.
func (t *Tracker) End(key Key) (Usage, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	k := t.tasks[key]
	if k == nil {
		return Usage{}, false
	}
	now := t.now()
	// Estimate the energy since the last sample from that sample's power. At the next sample the other
	// tasks on the device get the rest.
	tail := max(0, now.Sub(k.until)).Seconds()
	for i := range k.shares {
		h := &k.shares[i]
		c := &t.cards[h.device]
		weight := h.weight
		if !k.sampled {
			weight = 1 / float64(len(c.tasks))
		}
		mj := float64(c.milliwatts*c.power) / 1000 * tail * weight
		c.charged += mj
		k.account.Energy += mj
	}
	t.remove(k)
	return k.usage(now), true
}

func (k *trackedTask) usage(now time.Time) Usage {
	u := k.account.usage()
	u.GPUTime = time.Duration(float64(max(0, now.Sub(k.began))) * float64(uint64(len(k.shares))*k.share) / 1000)
	u.Events = k.events
	return u
}

func (t *Tracker) remove(k *trackedTask) {
	for i := range k.shares {
		c := &t.cards[k.shares[i].device]
		c.tasks = slices.DeleteFunc(c.tasks, func(o *trackedTask) bool { return o == k })
	}
	delete(t.tasks, k.task.Key)
	t.owners.removeTask(k.task.Key)
}

// Observe adds a sample to the accounts. Samples must arrive in order.
func (t *Tracker) Observe(s *Sample) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, k := range t.tasks {
		k.util, k.split = 0, false
		for i := range k.shares {
			h := &k.shares[i]
			*h = deviceShare{device: h.device, weight: h.weight}
		}
	}
	t.attributeProcesses(s.Processes)
	for d := range min(len(t.cards), len(s.Readings)) {
		t.splitReading(d, &s.Readings[d], s.At)
	}
	for _, k := range t.tasks {
		k.memory = 0
		for i := range k.shares {
			k.memory += k.shares[i].memory
		}
		k.account.Peak = max(k.account.Peak, k.memory)
		k.account.Samples++
		k.sampled = true
		k.until = later(k.until, s.At)
	}
	t.at = s.At
}

// attributeProcesses assigns the sampled processes to their tasks.
func (t *Tracker) attributeProcesses(ps []Process) {
	for i := range t.cards {
		t.cards[i].others.beginSample()
	}
	for i := range ps {
		if p := &ps[i]; p.Device >= 0 && p.Device < len(t.cards) {
			c := &t.cards[p.Device]
			key, found := t.owners.ownerOf(p.PID)
			if c.others.addProcess(p, found, len(c.tasks) > 0) {
				continue
			}
			switch found {
			case ownedByTask:
				t.chargedTask(t.tasks[key], p.Device).addProcess(p)
			case noSuchProcess:
				// The PID is from another namespace. If the device has a single task, the process must
				// be that task's.
				if len(c.tasks) == 1 {
					c.tasks[0].addProcess(p)
				}
			}
		}
	}
	t.owners.sweep()
}

// chargedTask returns the task for which a process of owner counts on a device. What a rank does on the GPU
// of another rank of its job counts for that one, as the GPU's time and energy do.
func (t *Tracker) chargedTask(owner *trackedTask, device int) *trackedTask {
	if !owner.task.IsRank || slices.Contains(owner.task.Devices, device) {
		return owner
	}
	for _, k := range t.cards[device].tasks {
		if k.task.Key.Lease == owner.task.Key.Lease {
			return k
		}
	}
	return owner
}

// addProcess adds a process to the task's share of its device. A process on a device that the task
// does not have is ignored: it has bypassed CUDA_VISIBLE_DEVICES.
func (k *trackedTask) addProcess(p *Process) {
	for i := range k.shares {
		if h := &k.shares[i]; h.device == p.Device {
			h.seen = true
			h.memory += p.Memory
			h.sm += uint64(p.SMMilli)
			h.hasSM = h.hasSM || p.HasSM
		}
	}
}

func (k *trackedTask) shareOf(device int) *deviceShare {
	for i := range k.shares {
		if k.shares[i].device == device {
			return &k.shares[i]
		}
	}
	return nil // unreachable: the task is listed on the device
}

// splitReading divides what one device did since the last sample among its tasks.
func (t *Tracker) splitReading(d int, r *Reading, at time.Time) {
	c := &t.cards[d]
	t.setWeights(c, d, at)
	var longest, sum float64
	for _, k := range c.tasks {
		h := k.shareOf(d)
		longest = max(longest, h.seconds)
		sum += h.weight * h.seconds
	}
	spent := c.energySince(r, at.Sub(t.at), t.at.IsZero())
	if gap := at.Sub(t.at).Seconds(); !t.at.IsZero() && gap > 0 {
		spent = max(0, min(spent*min(1, longest/gap), spent-c.charged))
	}
	c.charged = 0
	util, hasUtil := r.Get(Utilization)
	if !hasUtil { // as of MIG instances
		util, hasUtil = r.Get(GraphicsActive)
	}
	ownPart := c.others.partOfTasks(!slices.ContainsFunc(c.tasks, func(k *trackedTask) bool { return !k.shareOf(d).seen }))
	for _, k := range c.tasks {
		h, to := k.shareOf(d), &k.account
		if sum > 0 {
			to.Energy += spent * ownPart * h.weight * h.seconds / sum
		}
		h.weight *= ownPart
		h.guessed = h.guessed || c.others.isUnmeasured
		if hasUtil {
			own := float64(util) * h.weight
			if h.hasSM && len(c.tasks) > 1 {
				own = float64(h.sm)
			}
			to.Util.add(own, h.seconds)
			to.noteUse(d, h.memory, own)
			k.util += uint32(own + 0.5)
			if own > 0 {
				k.lastActive = at
				if h.guessed {
					k.split, to.Split = true, true
				}
			}
		}
		for _, f := range [...]struct {
			of Field
			to *timeAverage
		}{{SMActive, &to.SM}, {DRAM, &to.DRAM}, {MemoryUtilization, &to.Memory}, {Tensor, &to.Tensor}} {
			if v, ok := r.Get(f.of); ok {
				f.to.add(float64(v)*h.weight, h.seconds)
			}
		}
	}
}

// setWeights gives each task its part of the device's work: by the SM time of its processes; if that
// is not measured, equally among the tasks with a process there; if there is none, equally among all.
func (t *Tracker) setWeights(c *trackedDevice, d int, at time.Time) {
	var seen, busy uint64
	for _, k := range c.tasks {
		h := k.shareOf(d)
		h.seconds = max(0, at.Sub(later(k.until, t.at))).Seconds()
		busy += h.sm
		if h.seen {
			seen++
		}
	}
	total := 0.0
	for _, k := range c.tasks {
		h := k.shareOf(d)
		switch {
		case busy > 0:
			h.weight = float64(h.sm)
		case seen > 0 && !h.seen:
			h.weight = 0
		default:
			h.weight = 1
			h.guessed = len(c.tasks) > 1 && seen != 1 && !h.hasSM
		}
		total += h.weight
	}
	for _, k := range c.tasks {
		k.shareOf(d).weight /= total // at least one is not 0
	}
}

// energySince is the energy since the last sample, in millijoules.
func (c *trackedDevice) energySince(r *Reading, gap time.Duration, first bool) float64 {
	mw, hasPower := r.Get(Power)
	total, hasEnergy := r.Get(Energy)
	before, had := c.energy, c.hasEnergy
	c.milliwatts, c.energy, c.hasEnergy = mw, total, hasEnergy
	mj := 0.0
	switch {
	case first:
	case hasEnergy && had && total >= before:
		mj = float64(total - before)
	case hasPower:
		mj = float64(mw) * gap.Seconds()
	}
	return mj * float64(c.power) / 1000
}

// RecordEvent adds an event to the tasks of its device.
func (t *Tracker) RecordEvent(e Event) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if e.Device < 0 || e.Device >= len(t.cards) {
		return
	}
	for _, k := range t.cards[e.Device].tasks {
		if len(k.events) < maxEvents {
			k.events = append(k.events, e)
		}
	}
}

const maxEvents = 8

// Idle appends the tasks that have used none of their devices for so long.
func (t *Tracker) Idle(after time.Duration, into []Idle) []Idle {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.now()
	for key, k := range t.tasks {
		// A task that was never measured does not count as idle.
		if d := now.Sub(k.lastActive); d >= after && k.account.Util.Time > 0 {
			into = append(into, Idle{Key: key, For: d})
		}
	}
	slices.SortFunc(into, func(a, b Idle) int {
		return cmp.Or(cmp.Compare(a.Key.Lease, b.Key.Lease), cmp.Compare(a.Key.Index, b.Key.Index))
	})
	return into
}

// Current appends what each task does, by lease and index.
func (t *Tracker) Current(into []Current) []Current {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, k := range t.tasks {
		into = append(into, Current{
			Task: k.task, Memory: k.memory, UtilizationMilli: k.util, Split: k.split, Measured: k.account.Util.Time > 0, Began: k.began,
			EnergyMilliJoules: uint64(k.account.Energy + 0.5),
		})
	}
	slices.SortFunc(into, func(a, b Current) int {
		return cmp.Or(cmp.Compare(a.Task.Key.Lease, b.Task.Key.Lease), cmp.Compare(a.Task.Key.Index, b.Task.Key.Index))
	})
	return into
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// ActivityOf returns what a task has done so far. It is zero if the task's utilization was never measured.
func (t *Tracker) ActivityOf(key Key) Activity {
	t.mu.Lock()
	defer t.mu.Unlock()
	k := t.tasks[key]
	if k == nil || k.account.Util.Time <= 0 {
		return Activity{}
	}
	return Activity{Age: t.now().Sub(k.began), Held: len(k.shares), Used: bits.OnesCount64(k.account.Used), HasComputed: k.account.Util.Sum > 0}
}

// Save appends the accounts of all tasks.
func (t *Tracker) Save(into []SavedAccount) []SavedAccount {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, k := range t.tasks {
		into = append(into, SavedAccount{Key: k.task.Key, Attempt: k.task.Attempt, Began: k.began, Of: k.account})
	}
	return into
}

// Resume is Start for a task of an earlier process, whose account continues from s. The time in
// between counts, but has no measurements.
func (t *Tracker) Resume(task Task, s SavedAccount) {
	t.Start(task)
	t.mu.Lock()
	defer t.mu.Unlock()
	k := t.tasks[task.Key]
	k.account = s.Of
	if s.Began.Before(k.began) {
		k.began = s.Began
	}
}
