// SPDX-License-Identifier: Apache-2.0

package state

import (
	"errors"
	"fmt"
	"math"
	"strings"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// Packing is what was learned of a job with `gpu: auto`. Its first tasks have a
// device each to themselves; what they took of it, and a margin, is what all others
// get. A task that finds no memory left beside others runs again alone, at the end,
// which its user's attempts do not pay for, and those after it get more.
type Packing struct {
	// Measured tasks so far, at most packAfter.
	Measured uint32
	// Share that tasks get, in thousandths, and Memory; 0: not known yet.
	Share  uint32
	Memory int64
	// OutOfMemory counts the tasks that found no memory left.
	OutOfMemory uint32
	// Unmeasured counts the tasks that were over before anybody had looked at their
	// device: nothing is learned of them.
	Unmeasured uint64

	peakMiB uint64
	smMilli uint32
	// alone has the tasks that run alone and have not ended.
	alone *sharding.Set
}

const (
	// packAfter so many tasks the need is taken as known.
	packAfter = 3
	// leastShare is about a sixty-fourth.
	leastShare = 15
	// unmeasuredShare bounds it where nobody measures how busy multiprocessors are:
	// four tasks to a device.
	unmeasuredShare = 250
)

// Packing of the job; nil: it asked for none.
func (j *Job) Packing() *Packing { return j.packing }

func newPacking(spec *volleyv1.JobSpec) *Packing {
	r := spec.GetResources()
	if !r.GetGpuRequest().GetAuto() || r.GetGpu() != 1 || spec.GetMultiNode() != nil {
		return nil
	}
	return &Packing{alone: new(sharding.Set)}
}

func (p *Packing) clone() *Packing {
	if p == nil {
		return nil
	}
	n := *p
	n.alone = p.alone.Clone()
	return &n
}

// sharesDevices reports whether enough tasks were measured, and were small enough, to share a GPU.
func (p *Packing) sharesDevices() bool { return p.Measured >= packAfter && p.Share < WholeDevice }

// packedShape is what the next tasks of the job need.
func (j *Job) packedShape() Shape {
	shape := ShapeOf(j.Spec.GetResources())
	p := j.packing
	if !p.sharesDevices() || !p.alone.Empty() && subset(j.ready, p.alone) {
		return shape
	}
	shape.Share, shape.DeviceMemory = p.Share, p.Memory
	return shape
}

// mayShare is the part of set that may run beside others.
func (j *Job) mayShare(set *sharding.Set) *sharding.Set {
	if j.packing == nil || j.packing.alone.Empty() || j.Shape.whole() {
		return set
	}
	rest := set.Clone()
	rest.Subtract(j.packing.alone)
	return rest
}

// MeasuringGPUUse: nothing should be given to the job's workers beyond what runs, because
// what its tasks need is not known yet.
func (j *Job) MeasuringGPUUse() bool { return j.packing != nil && j.packing.Measured < packAfter }

// measurePacking takes in what an attempt under the lease took of its device.
func (s *State) measurePacking(j *Job, l *Lease, w *Worker, e *attemptEnd) {
	p := j.packing
	if p == nil || len(l.devices) != 1 || e.use == nil {
		return
	}
	if e.use.flags&useUnmeasured != 0 {
		p.Unmeasured++
	}
	if e.use.peakMiB == 0 {
		return
	}
	has := uint64(w.devices[l.devices[0]].Info.GetMemoryBytes()) >> 20
	if has == 0 {
		return // shares of it mean nothing
	}
	if e.outcome == volleyv1.Outcome_OUTCOME_UNSPECIFIED && l.need.whole() && p.Measured < packAfter {
		p.Measured++
		sm := uint32(e.use.sm)
		if sm == 0 {
			sm = unmeasuredShare * 10 / 11
		}
		p.smMilli = max(p.smMilli, sm)
	} else if e.use.peakMiB <= uint64(p.Memory)>>20 || p.Measured < packAfter {
		return // within the margin: asking leases back for each new peak would cost more
	}
	p.peakMiB = max(p.peakMiB, min(e.use.peakMiB, has))
	need := p.peakMiB + (p.peakMiB*15+99)/100
	share := max(uint32(min((need*WholeDevice+has-1)/has, WholeDevice)), (p.smMilli*11+9)/10, leastShare)
	p.Share = max(p.Share, min(share, WholeDevice))
	p.Memory = max(p.Memory, int64(need)<<20)
	s.recallOutgrown(j)
}

// applyDeviceFailure says of an attempt how it ended if its devices had a part in it.
func (s *State) applyDeviceFailure(j *Job, l *Lease, w *Worker, i uint64, e *attemptEnd) {
	if len(l.devices) == 0 || e.status != "" || j.cancel || j.killing.Contains(i) {
		return
	}
	switch e.outcome {
	case volleyv1.Outcome_OUTCOME_DEVICE_FAILED:
		var ids []string
		devices, _ := l.taskDevices(j, i)
		for _, d := range devices {
			ids = append(ids, w.devices[d].Info.GetUuid())
		}
		e.status, e.uncharged = fmt.Sprintf("Device %s of node %s failed", strings.Join(ids, " or "), w.Name()), true
	case volleyv1.Outcome_OUTCOME_GPU_OUT_OF_MEMORY:
		e.detail = strings.TrimSuffix(reasonDeviceMemory+": "+e.detail, ": ")
		p := j.packing
		if p == nil || l.need.whole() {
			return
		}
		e.status, e.uncharged, e.drained = reasonExited, true, true
		p.alone.Add(i)
		p.OutOfMemory++
		if l.need.Share >= p.Share {
			p.Share, p.Memory = min((p.Share*3+1)/2, WholeDevice), p.Memory/2*3
			s.recallOutgrown(j)
		}
	default:
	}
}

// needsMoreThan reports whether the job's tasks turned out to need more of a GPU than the
// lease gives them.
func (j *Job) needsMoreThan(l *Lease) bool {
	p := j.packing
	return p != nil && !l.need.whole() && (l.need.Share < p.Share || l.need.DeviceMemory < p.Memory)
}

// recallOutgrown asks back what leases with too little have not started.
func (s *State) recallOutgrown(j *Job) {
	for id := range j.leases.all() {
		if l := s.leases[id]; j.needsMoreThan(l) {
			s.recallLease(s.workers[l.Worker], l)
		}
	}
}

func (p *Packing) snapshot() *journalv1.SnapshotPacking {
	if p == nil {
		return nil
	}
	return &journalv1.SnapshotPacking{
		Measured: p.Measured, PeakMib: p.peakMiB, SmMilli: p.smMilli, ShareMilli: p.Share, MemoryBytes: uint64(p.Memory),
		Alone: p.alone.AppendPacked(nil), Oom: p.OutOfMemory, Unmeasured: p.Unmeasured,
	}
}

func (j *Job) readPacking(m *journalv1.SnapshotPacking) (err error) {
	j.packing = newPacking(j.Spec)
	p := j.packing
	switch {
	case p == nil && m != nil:
		return errors.New("packing of a job that asks for none")
	case m == nil:
		return nil
	case m.GetShareMilli() > WholeDevice || m.GetMemoryBytes() > math.MaxInt64 || m.GetMeasured() >= packAfter && m.GetShareMilli() == 0:
		return fmt.Errorf("packing with %d thousandths and %d bytes", m.GetShareMilli(), m.GetMemoryBytes())
	}
	p.Measured, p.Share, p.Memory, p.OutOfMemory = m.GetMeasured(), m.GetShareMilli(), int64(m.GetMemoryBytes()), m.GetOom()
	p.peakMiB, p.smMilli, p.Unmeasured = m.GetPeakMib(), m.GetSmMilli(), m.GetUnmeasured()
	p.alone, err = sharding.ParsePacked(m.GetAlone())
	return err
}
