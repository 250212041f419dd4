// SPDX-License-Identifier: Apache-2.0

package state

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// saved is the newest checkpoint of a task that its workers have told of. Only tasks
// with some have one: it is kept beside the records of a chunk, not in them. The ranks of
// a multi-node job save together, and have that of index 0.
type saved struct {
	// attempt that has made it, and its number among those of the task.
	attempt uint16
	number  uint64
	// at is up to when work is in it, in Unix milliseconds.
	at int64
	// free: the next attempt may begin with less. It lies on one node, or the task was run
	// again by hand, maybe after its checkpoints were deleted.
	free bool
}

// savedPlace is whose checkpoints those of task i are.
func (j *Job) savedPlace(i uint64) uint64 {
	if j.multiNode != nil {
		return 0
	}
	return i
}

// savedOf is the newest checkpoint of task i; the zero one: none is known.
func (j *Job) savedOf(i uint64) saved {
	i = j.savedPlace(i)
	if c := j.chunks[i>>chunkBits]; c != nil {
		return c.saved[uint16(i&(chunkLen-1))]
	}
	return saved{}
}

// recordCheckpoints records checkpoints that were made under a lease. Of an index that the lease does
// not hold it is a repetition, or the attempt was given up: the next one may be told already
// what it has to find.
func (s *State) recordCheckpoints(j *Job, l *Lease, lr *volleyv1.LeaseReport) {
	n, at := 0, int64(0)
	for r := range runsOf(lr.GetSaved()) {
		for i := r.First; i < r.End(); i++ {
			at += lr.GetSavedMs()[n]
			v := saved{
				attempt: uint16(min(l.Attempt, math.MaxUint16)), number: lr.GetSavedNumber()[n],
				at: min(max(at, j.Created), s.now), free: lr.GetSavedHere(),
			}
			took := uint64(0)
			if len(lr.GetSavedTookMs()) > 0 {
				took = uint64(lr.GetSavedTookMs()[n])
			}
			n++
			// Numbers begin anew when somebody has deleted what there was. Reports are
			// repeated, and ranks tell of the same one each.
			if old := j.savedOf(i); !l.remaining.Contains(i) || v.attempt < old.attempt || v.attempt == old.attempt && v.number <= old.number {
				continue
			}
			c, k, _ := j.writableRecord(j.savedPlace(i))
			if c.saved == nil {
				c.saved = map[uint16]saved{}
			}
			c.saved[k] = v
			if took > 0 {
				j.timedSaves++
				j.savingMS += took
			}
		}
	}
}

// checkSaved looks at the columns of a report about checkpoints.
func checkSaved(lr *volleyv1.LeaseReport) error {
	total := uint64(0)
	for r := range runsOf(lr.GetSaved()) {
		if total += r.Count; total > maxFinished {
			return fmt.Errorf("more than %d checkpoints in one report", maxFinished)
		}
	}
	if uint64(len(lr.GetSavedNumber())) != total || uint64(len(lr.GetSavedMs())) != total {
		return fmt.Errorf("columns saved_number and saved_ms have %d and %d elements for %d checkpoints", len(lr.GetSavedNumber()), len(lr.GetSavedMs()), total)
	}
	if n := uint64(len(lr.GetSavedTookMs())); n != 0 && n != total {
		return fmt.Errorf("column saved_took_ms has %d elements for %d checkpoints", n, total)
	}
	if slices.Contains(lr.GetSavedNumber(), 0) {
		return errors.New("a checkpoint has number 0, they count from 1")
	}
	return nil
}

// requiredCheckpoints returns pairs of index and checkpoint number for a grant: what the next
// attempt of each task must restore. First attempts have none, and cost nothing.
func (j *Job) requiredCheckpoints(set *sharding.Set, attempt uint32) (list []uint64) {
	if attempt <= 1 {
		return nil
	}
	for r := range set.Ranges() {
		for base := r.First >> chunkBits; base<<chunkBits < r.End(); base++ {
			c := j.chunks[base]
			if c == nil || len(c.saved) == 0 {
				continue
			}
			for _, k := range slices.Sorted(maps.Keys(c.saved)) {
				if i := base<<chunkBits + uint64(k); i >= r.First && i < r.End() && !c.saved[k].free {
					list = append(list, i, c.saved[k].number)
				}
			}
		}
	}
	return list
}

// dropRequiredCheckpoint lets the next attempt of task i begin with whatever the store has.
func (j *Job) dropRequiredCheckpoint(i uint64) {
	if v := j.savedOf(i); v.number > 0 && !v.free {
		c, k, _ := j.writableRecord(j.savedPlace(i))
		v.free = true
		c.saved[k] = v
	}
}

// unsaved is how much of an attempt of task i comes after its last checkpoint, in
// microseconds. What earlier attempts had saved is of no use to it: it had begun with that.
// Nor is what lies on the node, if the next one may run on another.
func (s *State) unsaved(j *Job, w *Worker, i uint64, attempt uint16, start int64, us uint64) uint64 {
	others := s.readyWorkers
	if w.Status == NodeReady {
		others--
	}
	if j.savedOf(i).free && others > 0 {
		return us
	}
	return j.unsaved(i, attempt, start, us)
}

func (j *Job) unsaved(i uint64, attempt uint16, start int64, us uint64) uint64 {
	v := j.savedOf(i)
	if v.number == 0 || v.attempt != attempt || v.at <= start {
		return us
	}
	return us - min(us, uint64(v.at-start)*1000)
}

// interrupted counts an attempt that ended because its machine went and is made again,
// what of its time is done again, and what that had cost.
func (j *Job) interrupted(us uint64, cost float64) {
	if j.countInterruptions {
		j.interruptions++
		j.repeatedUS += us
		j.cost.again += cost
	}
}

// multiNodeInterrupted is interrupted for the attempt of a multi-node job that has just ended: all of its
// ranks go on from their last common checkpoint, also those that had ended well.
func (j *Job) multiNodeInterrupted() {
	if !j.multiNode.end.host {
		return
	}
	sum, ran := uint64(0), false
	for i := range j.presentRanks() {
		if _, r := j.recordOf(i); r.phase().terminal() && uint32(r.attempt) == j.multiNode.Attempt {
			sum, ran = sum+j.unsaved(i, r.attempt, j.Created+r.start(), unpackDuration(r.duration)), true
		}
	}
	if ran {
		j.interrupted(sum, j.cost.average(sum)) // ranks are on several nodes
	}
}

func (v saved) proto() *volleyv1.Saved {
	if v.number == 0 {
		return nil
	}
	return &volleyv1.Saved{Number: v.number, At: v.at, Attempt: uint32(v.attempt)}
}

// Of a checkpoint a snapshot has five numbers: position, attempt, number, time, free.
const savedFields = 5

func (c *chunk) snapshotSaved() (list []uint64) {
	for _, k := range slices.Sorted(maps.Keys(c.saved)) {
		v := c.saved[k]
		list = append(list, uint64(k), uint64(v.attempt), v.number, uint64(v.at), uint64(b2i(v.free)))
	}
	return list
}

func (c *chunk) readSaved(list []uint64) error {
	if len(list)%savedFields != 0 {
		return fmt.Errorf("checkpoints have %d numbers", len(list))
	}
	for v := range slices.Chunk(list, savedFields) {
		k := uint16(min(v[0], math.MaxUint16))
		if _, twice := c.saved[k]; twice || v[0] >= uint64(len(c.recs)) || v[1] > math.MaxUint16 || v[2] == 0 || v[3] > math.MaxInt64 || v[4] > 1 {
			return fmt.Errorf("bad checkpoint %v", v)
		}
		if c.saved == nil {
			c.saved = map[uint16]saved{}
		}
		c.saved[k] = saved{attempt: uint16(v[1]), number: v[2], at: int64(v[3]), free: v[4] == 1}
	}
	return nil
}

// checkSaves looks at the checkpoints of a job, for CheckInvariants.
func (j *Job) checkSaves() error {
	for base, c := range j.chunks {
		for k, v := range c.saved {
			if i := base<<chunkBits + uint64(k); v.number == 0 || j.savedPlace(i) != i {
				return fmt.Errorf("index %d has checkpoint %d", i, v.number)
			}
		}
	}
	if !j.countInterruptions && j.interruptions+j.repeatedUS > 0 {
		return fmt.Errorf("%d interruptions are counted, and should not be", j.interruptions)
	}
	return nil
}
