// SPDX-License-Identifier: Apache-2.0

package sharesim

import (
	"math"
	"slices"
	"sort"
	"time"
)

// meter measures what users get. It is told of submits, starts and ends, and never looks at the
// coordinator's accounts.
type meter struct {
	now time.Duration
	// demands has one element for each resource and user.
	demands [resources][]demand
	// active is how many users have work for each resource.
	active [resources]int
	// used and lost are in CPU-seconds and GPU-seconds. Lost work is part of used.
	used, lost [resources]float64
	// smallWaiting has the small jobs of which no task has started; true: no earlier job of its user waited when
	// it came. Those are in smallFirstWaits too.
	smallWaiting                map[*Job]bool
	smallWaits, smallFirstWaits []time.Duration
	// unstarted counts the waiting tasks of each job. wholeNodeWait is Result.WholeNodeMax so far.
	unstarted     map[*Job]int
	wholeNodeWait time.Duration

	started, preempted int
}

// demand is what one user has and wants of one resource.
type demand struct {
	// held and waiting are CPUs or GPUs.
	held, waiting int
	// queue has the jobs with waiting tasks, oldest first. The first has not started any since firstSince.
	queue      []*Job
	firstSince time.Duration
	// stalled: the user has had work and nothing running, since the given time.
	stalled bool
	since   time.Duration
	// waits counts those times, and waited is their sum.
	waits  int
	waited time.Duration
	// atOnce counts the times that the user had nothing running and a new job started without a wait.
	atOnce int
	// arrived: a job came while the user had no work, and nothing has started since.
	arrived bool
	// due is the integral of an equal share, or of what the user wanted if that was less. got is the
	// part of it that the user had. Both are in seconds of the whole resource.
	due, got float64
}

func newMeter(users int) *meter {
	m := &meter{smallWaiting: map[*Job]bool{}, unstarted: map[*Job]int{}}
	for r := range m.demands {
		m.demands[r] = make([]demand, users)
	}
	return m
}

// advance moves the clock. A user who has work and nothing running begins to wait.
func (m *meter) advance(to time.Duration) {
	seconds := (to - m.now).Seconds()
	for r := range m.demands {
		if m.active[r] == 0 || seconds == 0 {
			continue
		}
		equal, scale := float64(capacity[r])/float64(m.active[r]), seconds/float64(capacity[r])
		for u := range m.demands[r] {
			d := &m.demands[r][u]
			if d.held+d.waiting == 0 {
				continue
			}
			if d.held == 0 && !d.stalled {
				d.stalled, d.since = true, m.now
			}
			due := min(equal, float64(d.held+d.waiting))
			d.due += due * scale
			d.got += min(due, float64(d.held)) * scale
			m.used[r] += float64(d.held) * seconds
		}
	}
	m.now = to
}

// change adds to the running and the waiting tasks of a job.
func (m *meter) change(j *Job, running, waiting int) *demand {
	r, need := j.need()
	d := &m.demands[r][j.User]
	if d.held+d.waiting == 0 {
		m.active[r]++
	}
	d.held += running * need
	d.waiting += waiting * need
	if d.held+d.waiting == 0 {
		m.active[r]--
	}
	if waiting != 0 {
		m.updateQueue(d, j, waiting)
	}
	return d
}

// updateQueue adds to the waiting tasks of a job.
func (m *meter) updateQueue(d *demand, j *Job, waiting int) {
	if m.unstarted[j] == 0 {
		at := sort.Search(len(d.queue), func(i int) bool { return d.queue[i].At > j.At })
		if at == 0 {
			m.endTurn(d)
		}
		d.queue = slices.Insert(d.queue, at, j)
	} else if waiting < 0 && d.queue[0] == j {
		m.endTurn(d)
	}
	if m.unstarted[j] += waiting; m.unstarted[j] == 0 {
		delete(m.unstarted, j)
		d.queue = slices.DeleteFunc(d.queue, func(o *Job) bool { return o == j })
	}
}

// endTurn ends the time in which the user's oldest waiting job has started nothing.
func (m *meter) endTurn(d *demand) {
	if len(d.queue) > 0 && d.queue[0].Kind == WholeNode {
		m.wholeNodeWait = max(m.wholeNodeWait, m.now-d.firstSince)
	}
	d.firstSince = m.now
}

func (m *meter) jobSubmitted(j *Job) {
	r, _ := j.need()
	d := &m.demands[r][j.User]
	d.arrived = d.arrived || d.held+d.waiting == 0
	m.change(j, 0, len(j.Tasks))
	if j.Kind == Small {
		m.smallWaiting[j] = d.queue[0] == j
	}
}

func (m *meter) taskStarted(j *Job) {
	m.started++
	m.endWait(m.change(j, 1, -1))
	m.endSmallWait(j)
}

func (m *meter) endSmallWait(j *Job) {
	first, waits := m.smallWaiting[j]
	if !waits {
		return
	}
	delete(m.smallWaiting, j)
	if m.smallWaits = append(m.smallWaits, m.now-j.At); first {
		m.smallFirstWaits = append(m.smallFirstWaits, m.now-j.At)
	}
}

func (m *meter) taskEnded(j *Job) { m.change(j, -1, 0) }

func (m *meter) taskPreempted(j *Job, lost time.Duration) {
	m.change(j, -1, 1)
	r, need := j.need()
	m.lost[r] += lost.Seconds() * float64(need)
	m.preempted++
}

func (m *meter) endWait(d *demand) {
	if d.stalled {
		d.stalled = false
		d.waits++
		d.waited += m.now - d.since
	} else if d.arrived {
		d.atOnce++
	}
	d.arrived = false
}

// result ends the measurement. Waits that are not over count with their length so far.
func (m *meter) result() Result {
	for j := range m.smallWaiting {
		m.endSmallWait(j)
	}
	var waits, withZeros []time.Duration
	var parts []float64
	for u := range m.demands[cpus] {
		c, g := &m.demands[cpus][u], &m.demands[gpus][u]
		m.endTurn(c)
		m.endWait(c)
		m.endWait(g)
		if n := c.waits + g.waits; n > 0 {
			waits = append(waits, (c.waited+g.waited)/time.Duration(n))
		}
		if n := c.waits + g.waits + c.atOnce + g.atOnce; n > 0 {
			withZeros = append(withZeros, (c.waited+g.waited)/time.Duration(n))
		}
		if due := c.due + g.due; due > 0 {
			parts = append(parts, (c.got+g.got)/due)
		}
	}
	part := func(r resource, seconds float64) float64 { return seconds / float64(capacity[r]) / m.now.Seconds() }
	return Result{
		WaitMedian: quantile(waits, 0.5), WaitP95: quantile(waits, 0.95), SmallP95: quantile(m.smallWaits, 0.95), Jain: jainIndex(parts),
		WithZerosMedian: quantile(withZeros, 0.5), WithZerosP95: quantile(withZeros, 0.95),
		SmallFirstP95: quantile(m.smallFirstWaits, 0.95), WholeNodeMax: m.wholeNodeWait,
		CPUsUsed: part(cpus, m.used[cpus]-m.lost[cpus]), GPUsUsed: part(gpus, m.used[gpus]-m.lost[gpus]),
		CPUsLost: part(cpus, m.lost[cpus]), GPUsLost: part(gpus, m.lost[gpus]),
		Started: m.started, Preempted: m.preempted,
	}
}

// quantile sorts the list, and interpolates between its elements. It is 0 for an empty list.
func quantile(list []time.Duration, q float64) time.Duration {
	if len(list) == 0 {
		return 0
	}
	slices.Sort(list)
	whole, rest := math.Modf(q * float64(len(list)-1))
	below, above := list[int(whole)], list[min(int(whole)+1, len(list)-1)]
	return below + time.Duration(rest*float64(above-below))
}

// jainIndex is 1 if all values are equal, and 1/n if one of n has everything.
func jainIndex(values []float64) float64 {
	var sum, squares float64
	for _, v := range values {
		sum += v
		squares += v * v
	}
	if squares == 0 {
		return 1
	}
	return sum * sum / (float64(len(values)) * squares)
}
