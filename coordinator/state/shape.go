// SPDX-License-Identifier: Apache-2.0

package state

import (
	"cmp"
	"strings"

	"github.com/volley-batch/volley/internal/job/gpuname"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// WholeDevice is the share of a task that has a device to itself, in thousandths.
const WholeDevice = 1000

// Shape is the resources that one task needs. For the capacity of a node only the first three
// fields are used. Shapes are compared with ==, so jobs with equal needs have equal shapes.
type Shape struct {
	CPUMilli int64
	Memory   int64
	// GPU counts devices. Share, DeviceMemory, Model and Profile apply to each device, and are zero without devices.
	GPU int64
	// Share of the device in thousandths; WholeDevice: the device to itself.
	Share uint32
	// Exclusive: the node to itself. It is here, where it needs no padding, and is not about devices.
	Exclusive bool
	// HasVisibleGPUs: VisibleGPUs is set, though it may be empty.
	HasVisibleGPUs bool
	// GPUsTogether is how many devices, or shares of them, the ranks of a multi-node job may need of one worker at
	// once; 0: no more than GPU.
	GPUsTogether uint16
	// DeviceMemory, in bytes, is what the task takes of a shared device (0: its share), or the
	// least that a whole device must have.
	DeviceMemory int64
	// Model has words of the device's name, in lower case. Profile is a MIG profile; empty: not a
	// MIG instance.
	Model, Profile string
	// VisibleGPUs is JobSpec.visible_gpus.
	VisibleGPUs string
}

// ShapeOf is the shape that a spec asks for, with defaults filled in.
func ShapeOf(r *volleyv1.Resources) Shape {
	s := Shape{CPUMilli: r.GetCpuMilli(), Memory: r.GetMemoryBytes(), GPU: r.GetGpu(), Exclusive: r.GetExclusive()}
	if s.CPUMilli == 0 {
		s.CPUMilli = 1000
	}
	if s.GPU <= 0 {
		return s
	}
	g := r.GetGpuRequest()
	s.Share = min(g.GetShareMilli(), WholeDevice)
	if s.Share == 0 {
		s.Share = WholeDevice
	}
	s.DeviceMemory = max(g.GetMemoryBytes(), 0)
	s.Model = strings.Join(gpuname.SplitWords(g.GetModel()), " ")
	s.Profile = g.GetMigProfile()
	return s
}

// UseKind is what tasks of the shape count for, and by which use their owners are ordered.
func (s Shape) UseKind() UseKind {
	if s.GPU > 0 {
		return GPUUse
	}
	return CPUUse
}

// whole reports whether the task has its devices to itself.
func (s Shape) whole() bool { return s.Share >= WholeDevice }

// sharesDeviceMemory reports whether the task takes a stated amount of the memory of a device that it shares.
func (s *Shape) sharesDeviceMemory() bool { return s.DeviceMemory > 0 && s.Share < WholeDevice }

// CountsByNode reports whether it depends on the node what the task counts under a quota.
func (s *Shape) CountsByNode() bool { return s.Exclusive || s.sharesDeviceMemory() }

// plain reports whether any whole devices will do, so that the lease need not name them.
func (s Shape) plain() bool {
	return s.whole() && s.DeviceMemory == 0 && s.Model == "" && s.Profile == ""
}

// add accounts for n tasks of shape t.
func (s Shape) add(t Shape, n int64) Shape {
	s.CPUMilli += n * t.CPUMilli
	s.Memory += n * t.Memory
	return s
}

func (s Shape) compare(o Shape) int {
	return cmp.Or(
		// Large shapes first: small ones fill the gaps that are left.
		cmp.Compare(b2i(o.Exclusive), b2i(s.Exclusive)),
		cmp.Compare(o.GPU, s.GPU),
		cmp.Compare(o.Share, s.Share),
		cmp.Compare(o.CPUMilli, s.CPUMilli),
		cmp.Compare(o.Memory, s.Memory),
		cmp.Compare(o.DeviceMemory, s.DeviceMemory),
		cmp.Compare(s.Model, o.Model),
		cmp.Compare(s.Profile, o.Profile),
		cmp.Compare(b2i(o.HasVisibleGPUs), b2i(s.HasVisibleGPUs)),
		cmp.Compare(s.VisibleGPUs, o.VisibleGPUs),
		cmp.Compare(o.GPUsTogether, s.GPUsTogether),
	)
}

func (s Shape) proto() *volleyv1.Resources {
	return &volleyv1.Resources{CpuMilli: s.CPUMilli, MemoryBytes: s.Memory, Gpu: s.GPU}
}

func b2i(b bool) int {
	if b {
		return 1
	}
	return 0
}
