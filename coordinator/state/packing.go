// SPDX-License-Identifier: Apache-2.0

package state

import (
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// Packing is the measured GPU use of a job with `gpu: auto`. Its first tasks get a whole device
// each; their use plus a margin is the share of all others. A task that runs out of memory on a
// shared device runs again alone after the rest of the job, without using up an attempt, and later
// tasks get a larger share.
type Packing struct {
	// Measured tasks so far, at most packAfter.
	Measured uint32
	// Share that tasks get, in thousandths, and Memory; 0: not known yet.
	Share  uint32
	Memory int64
	// OutOfMemory counts the tasks that ran out of memory on a shared device.
	OutOfMemory uint32
	// Unmeasured counts the tasks that ended before their device was sampled.
	Unmeasured uint64

	peakMiB uint64
	smMilli uint32
	// alone has the tasks that run alone and have not ended.
	alone *sharding.Set
}

const (
	// packAfter is how many tasks are measured before the others share devices.
	packAfter = 3
	// leastShare is about a sixty-fourth.
	leastShare = 15
	// unmeasuredShare is the least share where SM activity is not measured: four tasks per device.
	unmeasuredShare = 250
)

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

func (p *Packing) snapshot() *journalv1.SnapshotPacking {
	if p == nil {
		return nil
	}
	return &journalv1.SnapshotPacking{
		Measured: p.Measured, PeakMib: p.peakMiB, SmMilli: p.smMilli, ShareMilli: p.Share, MemoryBytes: uint64(p.Memory),
		Alone: p.alone.AppendPacked(nil), Oom: p.OutOfMemory, Unmeasured: p.Unmeasured,
	}
}
