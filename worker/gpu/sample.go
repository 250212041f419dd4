// SPDX-License-Identifier: Apache-2.0

package gpu

import (
	"slices"
	"time"
)

// Field identifies a value of a [Reading].
type Field uint8

const (
	// Utilization is the part of the time in which some kernel ran, in
	// thousandths, and MemoryUtilization that in which memory was moved.
	Utilization Field = iota
	MemoryUtilization
	// MemoryUsed, in bytes, is without what the driver keeps for itself.
	MemoryUsed
	MemoryFree
	MemoryReserved
	// Power in milliwatts, and Energy in millijoules since the driver was loaded.
	Power
	PowerLimit
	Energy
	// Temperature in degrees Celsius.
	Temperature
	MemoryTemperature
	// SMClock in MHz.
	SMClock
	MemoryClock
	// ClockReasons has a bit for each reason why clocks are low, as NVML has them.
	ClockReasons
	// ECCCorrected and ECCUncorrected count errors since the driver was loaded.
	ECCCorrected
	ECCUncorrected
	// RowsCorrected and RowsUncorrected count rows of memory that were replaced
	// after errors; RowPending (0 or 1): one will be at the next reset;
	// RowFailure: one could not be.
	RowsCorrected
	RowsUncorrected
	RowPending
	RowFailure
	// PCIeReplays counts packets sent again. PCIeTx and PCIeRx are bytes per
	// second, from the device and to it.
	PCIeReplays
	PCIeTx
	PCIeRx
	// NVLinkTx and NVLinkRx are bytes per second over all links, NVLinkErrors a
	// count of all kinds.
	NVLinkTx
	NVLinkRx
	NVLinkErrors
	// GraphicsActive to DRAM come from GPM and are in thousandths: engine busy time, SMs with work,
	// resident warps, tensor pipe cycles and memory bandwidth.
	GraphicsActive
	SMActive
	SMOccupancy
	Tensor
	DRAM
	// Recovery is the action that the driver requests (see RecoveryText); 0 for none.
	Recovery
	// ComputeMode says how many programs the device admits: ModeDefault, ModeExclusive or ModeProhibited.
	ComputeMode

	numFields
)

// The values of ComputeMode: any number of programs, one, and none.
const (
	ModeDefault = iota
	ModeExclusive
	ModeProhibited
)

// BusyMilli is the part of a device's time, in thousandths, from which others slow a task down noticeably.
const BusyMilli = 100

// ProcessKind says what a process uses a device for.
type ProcessKind uint8

const (
	// ComputeProcess has a CUDA context, and may draw too.
	ComputeProcess ProcessKind = iota
	// GraphicsProcess only draws, as a desktop does.
	GraphicsProcess
	// MPSServer computes for its clients, which may be tasks.
	MPSServer
)

// Reading holds the values of one device in one sample. In the zero value nothing is measured.
type Reading struct {
	// The device does not answer: it has fallen off the bus.
	Lost  bool
	have  uint64
	value [numFields]uint64
}

// Get returns a value and whether it was measured.
func (r *Reading) Get(f Field) (uint64, bool) { return r.value[f], r.have&(1<<f) != 0 }

// Set records a measured value.
func (r *Reading) Set(f Field, v uint64) {
	r.value[f] = v
	r.have |= 1 << f
}

// Process is a process that uses a device.
type Process struct {
	Device int
	PID    int
	// Memory is device memory in bytes; SMMilli is SM time in thousandths.
	Memory    uint64
	SMMilli   uint32
	HasMemory bool
	HasSM     bool
	Kind      ProcessKind
}

// Sample is one reading of all devices.
type Sample struct {
	// When it was taken, with the monotonic clock. Zero: never.
	At time.Time
	// By position of the device.
	Readings []Reading
	// Processes is ordered by device, with one entry per process and device.
	Processes []Process
}

// Reset makes room for n devices with nothing measured.
func (s *Sample) Reset(n int) {
	s.At = time.Time{}
	s.Readings = slices.Grow(s.Readings[:0], n)[:n]
	clear(s.Readings)
	s.Processes = s.Processes[:0]
}

// ProcessMemory adds up the bytes that processes hold of a device, and says whether the driver has told those of all.
func (s *Sample) ProcessMemory(device int) (bytes uint64, isKnown bool) {
	isKnown = true
	for _, p := range s.Processes {
		if p.Device == device {
			bytes += p.Memory
			isKnown = isKnown && p.HasMemory
		}
	}
	return bytes, isKnown
}

// CopyTo copies into the memory of another sample.
func (s *Sample) CopyTo(to *Sample) {
	to.At = s.At
	to.Readings = append(to.Readings[:0], s.Readings...)
	to.Processes = append(to.Processes[:0], s.Processes...)
}
