// SPDX-License-Identifier: Apache-2.0

package state

import (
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
