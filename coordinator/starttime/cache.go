// SPDX-License-Identifier: Apache-2.0

package starttime

import (
	"maps"
	"sync"
	"time"
)

const (
	// stepsPerSecond is the work that a Cache allows in the long run, about a tenth of a CPU, and maxCredit
	// what it allows at once.
	stepsPerSecond = 4_000_000
	maxCredit      = 5 * stepsPerSecond
	// captureSteps is charged for each Capture, so that few of them hold up the engine.
	captureSteps = 200_000
	// maxCached bounds the answers that are remembered.
	maxCached = 10_000
	// An answer is used again for a tenth of its median, within these bounds.
	minReuse, maxReuse = 2 * time.Second, time.Minute
)

// Question identifies what is asked. When a field changes, an earlier answer is of no use.
type Question struct {
	Job uint64
	// Ready is how many of its tasks wait, which changes when one starts.
	Ready uint64
}

type answer struct {
	question Question
	at       time.Time
	Range
	ok bool
}

// asOf returns the range counted from a later time. Once its median has passed, it says nothing.
func (a answer) asOf(now time.Time) (Range, bool) {
	age := now.Sub(a.at)
	if !a.ok || age > max(a.Median, minReuse) {
		return Range{}, false
	}
	return Range{max(a.Median-age, 0), max(a.P90-age, dispatchTime)}, true
}

// Cache remembers estimates, and bounds the work for new ones. The zero value is ready; it is safe for
// concurrent use.
type Cache struct {
	mu      sync.Mutex
	answers map[uint64]answer
	// spent is the work that time has not made up for by spentAt, in steps.
	spent   float64
	spentAt time.Time
}

// Estimate returns a recent range for the question, or else that of the model which capture returns; that
// may be nil. If there was too much work lately it makes do with an older range, or none.
func (c *Cache) Estimate(q Question, now time.Time, capture func() *Model) (Range, bool) {
	a, renew := c.lookUp(q, now)
	if renew {
		a = answer{question: q, at: now}
		steps := 0
		if m := capture(); m != nil {
			a.Range, a.ok, steps = m.Estimate()
		}
		c.store(a, steps)
	}
	return a.asOf(now)
}

// lookUp returns the last answer, if any. If it says to renew that, what this usually costs is charged
// already, which bounds the estimates that are under way at once.
func (c *Cache) lookUp(q Question, now time.Time) (last answer, renew bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now.After(c.spentAt) {
		c.spent, c.spentAt = max(c.spent-stepsPerSecond*now.Sub(c.spentAt).Seconds(), 0), now
	}
	if a := c.answers[q.Job]; a.question == q {
		last = a
	}
	if now.Sub(last.at) < min(max(last.Median/10, minReuse), maxReuse) || c.spent >= maxCredit {
		return last, false
	}
	c.spent += captureSteps + maxSteps
	return last, true
}

func (c *Cache) store(a answer, steps int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.spent = max(c.spent+float64(steps-maxSteps), 0)
	if len(c.answers) >= maxCached {
		maps.DeleteFunc(c.answers, func(_ uint64, old answer) bool { return a.at.Sub(old.at) > maxReuse })
	}
	if c.answers == nil {
		c.answers = map[uint64]answer{}
	}
	c.answers[a.question.Job] = a
}
