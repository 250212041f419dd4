// SPDX-License-Identifier: Apache-2.0

package devices

import (
	"math"
	"slices"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/gpu"
)

// columns are the fields sent to the coordinator, in the order in which next fills them, each with the
// divisor for its unit in DeviceSamples.
var columns = [...]struct {
	field gpu.Field
	unit  uint64
}{
	{gpu.Utilization, 1},
	{gpu.MemoryUsed, 1 << 20},
	{gpu.Power, 1},
	{gpu.Temperature, 1},
	{gpu.SMActive, 1},
	{gpu.SMOccupancy, 1},
	{gpu.Tensor, 1},
	{gpu.DRAM, 1},
	{gpu.SMClock, 1},
	{gpu.ClockReasons, 1},
}

// row is what is sent of one device.
type row [len(columns)]uint64

// SampleDiff remembers what one session has sent. The zero value has sent nothing.
type SampleDiff struct {
	foreign map[int]*volleyv1.ForeignUse // by position

	rows []row
	idle []*volleyv1.IdleTask
	sent bool
}

// next returns the message with the devices that have changed; nil: nothing has.
func (d *SampleDiff) next(readings []gpu.Reading, idle []gpu.Idle) *volleyv1.DeviceSamples {
	m := &volleyv1.DeviceSamples{}
	for _, x := range idle {
		m.Idle = append(m.Idle, &volleyv1.IdleTask{LeaseId: x.Key.Lease, Index: x.Key.Index, IdleMs: x.For.Milliseconds()})
	}
	d.rows = append(d.rows, make([]row, max(0, len(readings)-len(d.rows)))...)
	var changed []int
	var measured [len(columns)]bool
	for i := range readings {
		var r row
		for c := range columns {
			v, ok := readings[i].Get(columns[c].field)
			r[c] = v / columns[c].unit
			measured[c] = measured[c] || ok
		}
		if !d.sent || r != d.rows[i] {
			changed = append(changed, i)
		}
		d.rows[i] = r
	}
	if len(changed) == 0 {
		if d.sameIdle(m.Idle) || len(readings) == 0 {
			return nil
		}
		changed = append(changed, 0) // no positions would mean all devices
	}
	if d.idle = m.GetIdle(); len(changed) < len(readings) {
		for _, i := range changed {
			m.Positions = append(m.Positions, uint32(i))
		}
	}
	d.sent = true
	for c, to := range []*[]uint32{
		&m.UtilizationMilli, &m.MemoryMib, &m.PowerMw, &m.TemperatureC, &m.SmActiveMilli, &m.SmOccupancyMilli, &m.TensorMilli, &m.DramMilli, &m.SmClockMhz,
	} {
		if !measured[c] {
			continue
		}
		for _, i := range changed {
			*to = append(*to, uint32(min(d.rows[i][c], math.MaxUint32)))
		}
	}
	if last := len(columns) - 1; measured[last] {
		for _, i := range changed {
			m.ClockReasons = append(m.ClockReasons, d.rows[i][last])
		}
	}
	return m
}

// sameIdle reports whether the same tasks are idle as in the last message. The coordinator keeps track of
// the duration itself.
func (d *SampleDiff) sameIdle(idle []*volleyv1.IdleTask) bool {
	return slices.EqualFunc(d.idle, idle, func(x, y *volleyv1.IdleTask) bool {
		return x.GetLeaseId() == y.GetLeaseId() && x.GetIndex() == y.GetIndex()
	})
}
