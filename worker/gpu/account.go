// SPDX-License-Identifier: Apache-2.0

package gpu

import "time"

// Mean is a time-weighted mean in thousandths. Known is false if nothing was measured.
type Mean struct {
	Milli uint32
	Known bool
}

// timeAverage is the mean of a figure, weighted by the time for which each value was measured.
type timeAverage struct {
	Sum  float64 `json:"sum,omitempty"`
	Time float64 `json:"seconds,omitempty"`
}

func (m *timeAverage) add(v, seconds float64) { m.Sum, m.Time = m.Sum+v*seconds, m.Time+seconds }

func (m *timeAverage) part() Mean {
	if m.Time <= 0 {
		return Mean{}
	}
	return Mean{uint32(m.Sum/m.Time + 0.5), true}
}

// account sums up a task's use of its devices. It is stored as JSON, see Saved.
type account struct {
	Peak    uint64      `json:"peak,omitempty"`
	Samples int         `json:"samples,omitempty"`
	Energy  float64     `json:"millijoules,omitempty"`
	Util    timeAverage `json:"utilization"`
	SM      timeAverage `json:"sm"`
	DRAM    timeAverage `json:"dram"`
	Memory  timeAverage `json:"memory"`
	Tensor  timeAverage `json:"tensor"`
	Split   bool        `json:"split,omitempty"`
	// Used has a bit for each device on which the task has had memory or a notable load. Accounts must stay comparable.
	Used uint64 `json:"used,omitempty"`
}

// notableLoad is the utilization, in thousandths, that a desktop on the device does not explain.
const notableLoad = 50

func (a *account) noteUse(device int, memory uint64, load float64) {
	if memory > 0 || load >= notableLoad {
		a.Used |= 1 << (uint(device) % 64)
	}
}

func (a *account) usage() Usage {
	return Usage{
		PeakMemory: a.Peak, EnergyMilliJoules: uint64(a.Energy + 0.5), Samples: a.Samples, Split: a.Split,
		UtilizationMilli: a.Util.part().Milli, SMActiveMilli: a.SM.part().Milli,
		DRAM: a.DRAM.part(), MemoryBusy: a.Memory.part(), Tensor: a.Tensor.part(),
	}
}

// SavedAccount is a snapshot of a task's account, from which the tracker of a restarted worker
// continues.
type SavedAccount struct {
	Key     Key       `json:"key"`
	Attempt uint32    `json:"attempt,omitempty"`
	Began   time.Time `json:"began"`
	Of      account   `json:"of"`
}

// Usage is the usage at the time of saving, without GPUTime.
func (s *SavedAccount) Usage() Usage { return s.Of.usage() }
