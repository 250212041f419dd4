// SPDX-License-Identifier: Apache-2.0

package state

import (
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// money is what the tasks of a job have cost on nodes whose price is known, in the currency
// of their operator.
type money struct {
	// all of it, and what was paid for work that was done again because machines went.
	all, again float64
	// us is the task time that a price is known of.
	us uint64
}

// costOf is what an attempt of task i has cost: of the price of the node the part that its
// resources are, the largest of them, because nobody else can use the node without it.
//
// Every product is converted on its own. Some processors would compute a product and a sum
// in one step, with other last digits, and coordinators have to come to the same state.
func (j *Job) costOf(w *Worker, i, us uint64) float64 {
	price := w.Machine().GetPricePerHour()
	if price == 0 || !j.countInterruptions {
		return 0
	}
	need := j.Shape
	if j.multiNode != nil {
		need = j.NodeShape(uint32(i / j.multiNode.RanksPerNode()))
	}
	hours := float64(us) / (hourMS * 1000)
	return float64(float64(price*hours) * w.fractionUsedBy(need))
}

// fractionUsedBy is how much of the worker a task of the shape takes, from 0 to 1.
func (w *Worker) fractionUsedBy(t Shape) float64 {
	if t.Exclusive {
		return 1
	}
	of := func(need, has int64) float64 {
		if has <= 0 {
			return 0
		}
		return float64(need) / float64(has)
	}
	return min(max(of(t.CPUMilli, w.Capacity.CPUMilli), of(t.Memory, w.Capacity.Memory), of(t.GPU*int64(t.Share), w.Capacity.GPU*WholeDevice)), 1)
}

// addCost counts an attempt of task i that has ended.
func (j *Job) addCost(w *Worker, i, us uint64) {
	if c := j.costOf(w, i, us); c > 0 {
		j.cost.all += c
		j.cost.us += us
	}
}

// average is what so much task time of the job has cost, on average.
func (c *money) average(us uint64) float64 {
	if c.us == 0 {
		return 0
	}
	return float64(c.all * float64(float64(us)/float64(c.us)))
}

func (c *money) proto() *volleyv1.Money {
	if c.us == 0 {
		return nil
	}
	return &volleyv1.Money{Total: c.all, Repeated: c.again, PricedMs: int64(c.us / 1000)}
}

// UninterruptedAttempts says how long attempts take that no machine cut short, and how many have ended.
func (j *Job) UninterruptedAttempts() (ended uint64, mean time.Duration) {
	n, us := j.attempts, j.taskUS
	if j.multiNode == nil { // of whose interruptions many attempts are one
		n, us = n-min(n, j.interruptions), us-min(us, j.repeatedUS)
	}
	if n == 0 {
		return 0, 0
	}
	return n, time.Duration(us/n) * time.Microsecond
}

// Saves says how long checkpoints take, and of how many that is known.
func (j *Job) Saves() (timed uint64, mean time.Duration) {
	if j.timedSaves == 0 {
		return 0, 0
	}
	return j.timedSaves, time.Duration(j.savingMS/j.timedSaves) * time.Millisecond
}
