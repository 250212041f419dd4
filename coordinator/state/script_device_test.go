// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"
	"strings"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// devicesOf reads "0,3".
func (a args) devicesOf(name string) (list []uint32) {
	if v, ok := a.get(name); ok {
		for p := range strings.SplitSeq(v, ",") {
			list = append(list, uint32(a.parse(p)))
		}
	}
	return list
}

// some reads the n-th argument as "0-3,7"; nil: there is none.
func (a args) some(n int) *sharding.Set {
	if n >= len(a.pos) {
		return nil
	}
	set := new(sharding.Set)
	for r := range runsOf(a.runs(a.pos[n])) {
		set.AddRange(r.First, r.Count)
	}
	return set
}

// resources of a submit: cpu=1000 gpu=1 share=250 devmem=100 model=H200 mig=1g.18gb
// exclusive auto
func (a args) resources() *volleyv1.Resources {
	r := &volleyv1.Resources{CpuMilli: int64(a.numOf("cpu", 1000)), Gpu: int64(a.numOf("gpu", 0)), Exclusive: a.flag("exclusive")}
	q := &volleyv1.GpuRequest{ShareMilli: uint32(a.numOf("share", 0)), MemoryBytes: int64(a.numOf("devmem", 0)), Auto: a.flag("auto")}
	q.Model, _ = a.get("model")
	q.MigProfile, _ = a.get("mig")
	if q.ShareMilli+uint32(q.MemoryBytes) > 0 || q.Auto || q.Model+q.MigProfile != "" {
		r.GpuRequest = q
	}
	return r
}

// devices of a hello: dev=a,b,c (of 1000 bytes, H200), down=b, gpu=2, pool=p zone=z.
func (a args) devices(h *volleyv1.Hello) {
	h.Capacity.Gpu = int64(a.numOf("gpu", 0))
	h.Pool, _ = a.get("pool")
	h.Zone, _ = a.get("zone")
	v, ok := a.get("dev")
	if !ok {
		return
	}
	down, _ := a.get("down")
	for id := range strings.SplitSeq(v, ",") {
		d := &volleyv1.Device{Uuid: id, Name: "NVIDIA H200", MemoryBytes: int64(a.numOf("devmem", 1000)), NumaNode: -1}
		if profile, ok := a.get("mig"); ok {
			d.MigProfile = profile
		}
		if id == down {
			d.Health, d.HealthReason = failedHealth, "recovery action: reset"
		}
		h.Devices = append(h.Devices, d)
	}
}

// gpuColumns of a report: peak=MIB util=500 sm=400 gpums=1000 mj=5 dram=1 tensor=1 flags=2
func (a args) gpuColumns(lr *volleyv1.LeaseReport) {
	if _, ok := a.get("peak"); !ok {
		return
	}
	lr.GpuPeakMib = append(lr.GpuPeakMib, a.numOf("peak", 0))
	lr.GpuUtilizationMilli = append(lr.GpuUtilizationMilli, uint32(a.numOf("util", 0)))
	lr.GpuSmMilli = append(lr.GpuSmMilli, uint32(a.numOf("sm", 0)))
	lr.GpuMs = append(lr.GpuMs, a.numOf("gpums", 0))
	lr.GpuMj = append(lr.GpuMj, a.numOf("mj", 0))
	for _, c := range []struct {
		name string
		to   *[]uint32
	}{{"dram", &lr.GpuDramMilli}, {"tensor", &lr.GpuTensorMilli}, {"flags", &lr.GpuFlags}} {
		if _, ok := a.get(c.name); ok {
			*c.to = append(*c.to, uint32(a.numOf(c.name, 0)))
		}
	}
}

// deviceEntry reads
//
//	device NODE UUID failed|gone|well [xid=79] [reason=text]
//	cordon|uncordon NODE UUID [reason=text]
//	preempt LEASE [index=3] [idle] [silent] [reason=text]
//	queue NAME [cpu] [idle=MS] | noqueue NAME
func (a args) deviceEntry(s *script, cmd string) *journalv1.Entry {
	why, _ := a.get("reason")
	switch cmd {
	case "device":
		health := map[string]volleyv1.DeviceHealth{"failed": failedHealth, "gone": goneHealth, "well": okHealth}[a.pos[2]]
		return &journalv1.Entry{Op: &journalv1.Entry_DeviceChange{DeviceChange: &journalv1.DeviceChange{
			NodeId: a.pos[0], Epoch: a.numOf("epoch", a.epoch(s)),
			Events: []*volleyv1.DeviceEvent{{Uuid: a.pos[1], Health: health, Xid: uint32(a.numOf("xid", 0)), Reason: why}},
		}}}
	case "cordon", "uncordon":
		return &journalv1.Entry{Op: &journalv1.Entry_DeviceCordon{DeviceCordon: &journalv1.DeviceCordon{
			NodeId: a.pos[0], Uuid: a.pos[1], Cordon: cmd == "cordon", Reason: why,
		}}}
	case "preempt":
		op := &journalv1.Preempt{LeaseId: a.num(0), Reason: why, Idle: a.flag("idle"), Host: a.flag("host"), Silent: a.flag("silent")}
		if _, ok := a.get("index"); ok {
			n := a.numOf("index", 0)
			op.Index = &n
		}
		return &journalv1.Entry{Op: &journalv1.Entry_Preempt{Preempt: op}}
	case "queue":
		return &journalv1.Entry{Op: &journalv1.Entry_QueuePut{QueuePut: &journalv1.QueuePut{Queue: &volleyv1.Queue{
			Name: a.pos[0], CpuOnGpuNodes: a.flag("cpu"), GpuIdleReclaimMs: int64(a.numOf("idle", 0)),
		}}}}
	case "noqueue":
		return &journalv1.Entry{Op: &journalv1.Entry_QueueDelete{QueueDelete: &journalv1.QueueDelete{Name: a.pos[0]}}}
	}
	return a.limitEntry(s, cmd)
}

func grantedDevices(g *volleyv1.Grant) string {
	if g.GetShareMilli() == 0 {
		return ""
	}
	text := fmt.Sprintf(", devices %s", strings.Join(g.GetDevices(), ","))
	if g.GetShareMilli() < WholeDevice {
		text += fmt.Sprintf(" %d/1000 with %d bytes", g.GetShareMilli(), g.GetDeviceMemoryBytes())
	}
	return text
}

// usage writes what an attempt made of its devices.
func usage(g *volleyv1.GpuUsage) string {
	if g == nil {
		return ""
	}
	text := " gpu " + strings.Join(g.GetDevices(), ",")
	if g.GetPeakMemoryBytes() > 0 {
		text += fmt.Sprintf(" peak %d MiB, util %d, SM %d, %d ms, %d mJ", g.GetPeakMemoryBytes()>>20, g.GetUtilizationMilli(), g.GetSmActiveMilli(), g.GetGpuMs(), g.GetEnergyMj())
	}
	for _, p := range []struct {
		name string
		v    *uint32
	}{{"DRAM", g.DramMilli}, {"memory busy", g.MemoryBusyMilli}, {"tensor", g.TensorMilli}} {
		if p.v != nil {
			text += fmt.Sprintf(", %s %d", p.name, *p.v)
		}
	}
	for _, p := range []struct {
		name string
		v    bool
	}{{"split", g.GetSplit()}, {"unmeasured", g.GetUnmeasured()}} {
		if p.v {
			text += ", " + p.name
		}
	}
	return text
}

func (s *script) packing(id uint64) {
	j := s.st.Job(id)
	p := j.Packing()
	short := ""
	if p.Unmeasured > 0 {
		short = fmt.Sprintf(" (not %d)", p.Unmeasured)
	}
	fmt.Fprintf(&s.out, "job %d: measured %d%s, share %d with %d MiB, %d out of memory, alone %s; the next get %d\n", id, p.Measured, short, p.Share, p.Memory>>20, p.OutOfMemory,
		runs(p.alone.AppendPacked(nil)), j.Shape.Share)
}

func (s *script) devices() {
	for _, w := range s.st.Workers() {
		for i, d := range w.Devices() {
			fmt.Fprintf(&s.out, "device %d %s of %s: %s, used %d/1000 and %d bytes", i, d.Info.GetUuid(), w.Name(),
				strings.TrimPrefix(d.State().String(), "DEVICE_STATE_"), d.UsedMilli, d.UsedMemory)
			if d.XID != 0 {
				fmt.Fprintf(&s.out, ", XID %d", d.XID)
			}
			if d.Reason != "" {
				fmt.Fprintf(&s.out, " (%s, since %d)", d.Reason, d.Since-epochMS)
			}
			s.out.WriteString("\n")
		}
	}
	for _, q := range s.st.Queues() {
		fmt.Fprintf(&s.out, "queue %s: cpu on gpu nodes %v, idle reclaim %d\n", q.GetName(), q.GetCpuOnGpuNodes(), q.GetGpuIdleReclaimMs())
	}
}
