// SPDX-License-Identifier: Apache-2.0

package state

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// deviceUse is what one attempt made of its devices. Only attempts that had some
// have one: it is kept beside the records of a chunk, not in them.
type deviceUse struct {
	attempt         uint16
	peakMiB         uint64
	utilization, sm uint16
	dram, tensor    uint16 // plus 1; 0: not measured
	flags           uint8  // of the report
	ms, mj          uint64
	devices         []uint32 // never written to
}

// Flags of LeaseReport.gpu_flags.
const (
	useMemoryBusy = 1 << iota
	useSplit
	useUnmeasured
	useFlags = 1<<iota - 1
)

// noteUse keeps what the attempt that has just ended made of its devices.
func (c *chunk) noteUse(k uint16, u deviceUse) {
	if c.use == nil {
		c.use = map[uint16][]deviceUse{}
	}
	// Frozen copies share the list: an append must not write behind theirs.
	c.use[k] = append(slices.Clip(c.use[k]), u)
}

// useOf is what an attempt of the task at place k made of its devices; nil: it had
// none.
func (c *chunk) useOf(k, attempt uint16) *deviceUse {
	for i := range c.use[k] {
		if c.use[k][i].attempt == attempt {
			return &c.use[k][i]
		}
	}
	return nil
}

// proto of what was made of devices of the worker.
func (u *deviceUse) proto(w *Worker) *volleyv1.GpuUsage {
	g := &volleyv1.GpuUsage{
		PeakMemoryBytes: int64(min(u.peakMiB, math.MaxInt64>>20)) << 20, UtilizationMilli: uint32(u.utilization), SmActiveMilli: uint32(u.sm),
		GpuMs: int64(min(u.ms, math.MaxInt64)), EnergyMj: int64(min(u.mj, math.MaxInt64)),
	}
	g.Split, g.Unmeasured = u.flags&useSplit != 0, u.flags&useUnmeasured != 0
	if g.DramMilli = lessOne(u.dram); u.flags&useMemoryBusy != 0 {
		g.DramMilli, g.MemoryBusyMilli = nil, g.DramMilli
	}
	g.TensorMilli = lessOne(u.tensor)
	for _, i := range u.devices {
		if w != nil && int(i) < len(w.devices) {
			g.Devices = append(g.Devices, w.devices[i].Info.GetUuid())
		}
	}
	return g
}

func lessOne(v uint16) *uint32 {
	if v == 0 {
		return nil
	}
	n := uint32(v) - 1
	return &n
}

// snapshotUse writes pairs of place and number of records, and the records.
func (c *chunk) snapshotUse() (positions []uint32, records []byte) {
	for _, k := range slices.Sorted(maps.Keys(c.use)) {
		positions = append(positions, uint32(k), uint32(len(c.use[k])))
		for i := range c.use[k] {
			u := &c.use[k][i]
			for _, v := range []uint64{
				uint64(u.attempt), u.peakMiB, uint64(u.utilization), uint64(u.sm), u.ms, u.mj,
				uint64(u.dram), uint64(u.tensor), uint64(u.flags), uint64(len(u.devices)),
			} {
				records = binary.AppendUvarint(records, v)
			}
			for _, d := range u.devices {
				records = binary.AppendUvarint(records, uint64(d))
			}
		}
	}
	return positions, records
}

var errUse = errors.New("bad record of devices")

func (c *chunk) readUse(positions []uint32, records []byte) error {
	next := func(limit uint64) uint64 {
		v, n := binary.Uvarint(records)
		if n <= 0 || v > limit {
			records = nil
			return math.MaxUint64
		}
		records = records[n:]
		return v
	}
	if len(positions)%2 != 0 {
		return fmt.Errorf("%w: %d positions", errUse, len(positions))
	}
	for p := 0; p < len(positions); p += 2 {
		k, n := positions[p], positions[p+1]
		if int(k) >= len(c.recs) || n == 0 || int(n) > len(records) || c.use[uint16(k)] != nil {
			return fmt.Errorf("%w: at %d", errUse, k)
		}
		for range n {
			u := deviceUse{
				attempt: uint16(next(math.MaxUint16)), peakMiB: next(math.MaxUint64 - 1), utilization: uint16(next(math.MaxUint16)), sm: uint16(next(math.MaxUint16)),
				ms: next(math.MaxUint64 - 1), mj: next(math.MaxUint64 - 1), dram: uint16(next(math.MaxUint16)), tensor: uint16(next(math.MaxUint16)),
				flags: uint8(next(useFlags)),
			}
			devices := next(math.MaxUint32)
			if records == nil || devices == math.MaxUint64 || devices > uint64(len(records)) {
				return fmt.Errorf("%w: at %d", errUse, k)
			}
			for range devices {
				d := next(math.MaxUint32)
				if d == math.MaxUint64 {
					return fmt.Errorf("%w: at %d", errUse, k)
				}
				u.devices = append(u.devices, uint32(d))
			}
			c.noteUse(uint16(k), u)
		}
	}
	if len(records) != 0 {
		return fmt.Errorf("%w: %d bytes too many", errUse, len(records))
	}
	return nil
}
