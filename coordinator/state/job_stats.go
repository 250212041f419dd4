// SPDX-License-Identifier: Apache-2.0

package state

import (
	"strconv"
	"time"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// jobStats has the totals over the attempts of a job. Job embeds it.
type jobStats struct {
	// stoppedEarly counts the succeeded tasks that the job's stop rule has ended.
	stoppedEarly uint64
	attempts     uint64 // ended attempts
	taskUS       uint64 // sum of their durations, in microseconds
	stale        uint64 // results refused because their lease was lost
	lostRuns     uint64 // attempts lost with their worker

	// countInterruptions turns on the fields up to cost. interruptions counts the attempts that
	// were cut short with their machine or for another job; repeatedUS is the task time, in
	// microseconds, that had to be repeated for that. preempted counts those of the second kind, and
	// preemptedFor is the last job that one made way for.
	countInterruptions        bool
	interruptions, repeatedUS uint64
	preempted, preemptedFor   uint64
	cost                      money

	// timedSaves counts the checkpoints with a reported duration; savingMS is the sum of those.
	timedSaves, savingMS uint64

	// stageTimes is replaced and never changed, since copies of the job share it.
	stageTimes *volleyv1.StageTimes
	// bill is replaced likewise; nil: it has used no limit.
	bill *journalv1.SnapshotBill
}

// Saves returns the number of checkpoints with a known duration, and their mean duration.
func (st *jobStats) Saves() (timed uint64, mean time.Duration) {
	if st.timedSaves == 0 {
		return 0, 0
	}
	return st.timedSaves, time.Duration(st.savingMS/st.timedSaves) * time.Millisecond
}

// countInterruption counts an attempt that was cut short and is retried, with the job that it made way for or 0, the
// task time that is repeated and its cost.
func (st *jobStats) countInterruption(forJob, us uint64, cost float64) {
	if !st.countInterruptions {
		return
	}
	st.interruptions++
	st.repeatedUS += us
	st.cost.repeated += cost
	if forJob != 0 {
		st.preempted, st.preemptedFor = st.preempted+1, forJob
	}
}

// addPointTotals adds the cost and the interruptions of a point job to those of its sweep or, with n = -1, takes
// them away. Times are those of one rank, like the durations of the sweep's tasks.
func (st *jobStats) addPointTotals(point *Job, n int) {
	st.interruptions += uint64(n) * point.interruptions
	st.repeatedUS += uint64(n) * (point.repeatedUS / point.Size)
	st.preempted += uint64(n) * point.preempted
	st.preemptedFor = max(st.preemptedFor, point.preemptedFor)
	if point.cost.onDemand > 0 && (st.cost.onDemand > 0 || st.cost.pricedUS == 0) {
		st.cost.onDemand += float64(n) * point.cost.onDemand
	} else if point.cost.pricedUS > 0 {
		st.cost.onDemand = 0
	}
	st.cost.idleGPUs += float64(n) * point.cost.idleGPUs
	st.cost.pricedUS += uint64(n) * (point.cost.pricedUS / point.Size)
	st.cost.total += float64(n) * point.cost.total
	st.cost.repeated += float64(n) * point.cost.repeated
}

// interruptionsProto returns nil if there was none.
func (st *jobStats) interruptionsProto() *volleyv1.Interruptions {
	if st.interruptions == 0 {
		return nil
	}
	m := &volleyv1.Interruptions{Count: st.interruptions, RepeatedMs: st.repeatedUS / 1000, Preempted: st.preempted}
	if st.preempted > 0 {
		m.PreemptedFor = strconv.FormatUint(st.preemptedFor, 10)
	}
	return m
}

// money is what the tasks of a job have cost on nodes whose price is known, in the currency
// of their operator.
type money struct {
	// total is the whole cost; repeated is the part for work that was repeated after machines were
	// lost.
	total, repeated float64
	// onDemand is total at on-demand prices; 0: one of them is unknown. idleGPUs is as in volleyv1.Money.
	onDemand, idleGPUs float64
	// pricedUS is the task time, in microseconds, that ran on nodes with a price.
	pricedUS uint64
}

// addAttempt counts what us microseconds on a worker have cost. use is nil if the attempt had no GPU.
func (c *money) addAttempt(cost float64, us uint64, w *Worker, use *deviceUse) {
	ratio := w.Hello.GetOnDemandPricePerHour() / w.Machine().GetPricePerHour()
	if ratio > 0 && (c.onDemand > 0 || c.pricedUS == 0) {
		c.onDemand += float64(cost * ratio)
	} else {
		c.onDemand = 0
	}
	if w.Hello.OnDemandPricePerHour != nil && use != nil && use.ms > 0 && use.flags&useUnmeasured == 0 {
		// A task with a share of a GPU pays for that share, so it is idle only below it.
		share := min(float64(float64(use.ms)*1000)/float64(us), 1)
		c.idleGPUs += float64(cost * max(1-float64(use.utilization)/1000/share, 0))
	}
	c.total += cost
	c.pricedUS += us
}

// average returns the cost of us microseconds of task time at the job's average price.
func (c *money) average(us uint64) float64 {
	if c.pricedUS == 0 {
		return 0
	}
	return float64(c.total * float64(float64(us)/float64(c.pricedUS)))
}

func (c *money) proto() *volleyv1.Money {
	if c.pricedUS == 0 {
		return nil
	}
	m := &volleyv1.Money{Total: c.total, Repeated: c.repeated, PricedMs: int64(c.pricedUS / 1000), OnDemand: c.onDemand, IdleGpus: c.idleGPUs}
	if c.onDemand > c.total { // some machines were Spot
		m.OnDemand *= max(1-c.repeated/c.total, 0)
	}
	return m
}
