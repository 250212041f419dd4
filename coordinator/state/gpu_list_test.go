// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func workerWithFourGPUs() *Worker {
	h := &volleyv1.Hello{Name: "box", Capacity: &volleyv1.Resources{CpuMilli: 64000}}
	for i := range uint32(4) {
		h.Devices = append(h.Devices, &volleyv1.Device{Uuid: fmt.Sprint("GPU-", i), Number: &i, Name: "H100", MemoryBytes: 80 << 30})
	}
	w := PlannedWorker(h)
	w.Status = NodeReady
	return w
}

// takeAllGPUs returns the devices of as many tasks as fit, in the order in which they are given.
func takeAllGPUs(w *Worker, shape Shape) (order string) {
	w.updateFree()
	for room := w.Room(); room.Fits(shape) > 0; {
		devices, _ := room.Take(shape)
		order += fmt.Sprint(devices)
	}
	return order
}

func TestGPUList(t *testing.T) {
	t.Parallel()
	const (
		listed      = "[2][3]"
		listedFirst = "[2][3][0][1]"
		all         = "[0][1][2][3]"
		tooSmall    = "does not fit"
	)
	type spec = volleyv1.JobSpec
	for name, c := range map[string]struct {
		change        func(*spec, *Worker)
		want, warning string
	}{
		"fits":                      {func(*spec, *Worker) {}, listed, ""},
		"too many":                  {func(s *spec, _ *Worker) { s.Resources.Gpu = 3 }, "[0 2 3]", tooSmall},
		"empty":                     {func(s *spec, _ *Worker) { s.VisibleGpus = new("") }, all, "names no GPU"},
		"two ranks":                 {func(s *spec, _ *Worker) { s.MultiNode = &volleyv1.MultiNode{Nodes: 3, RanksPerNode: 2} }, listed, ""},
		"three ranks":               {func(s *spec, _ *Worker) { s.MultiNode = &volleyv1.MultiNode{Nodes: 1, RanksPerNode: 3} }, listedFirst, tooSmall},
		"three nodes on one worker": {func(s *spec, _ *Worker) { s.MultiNode = &volleyv1.MultiNode{Nodes: 3, ShareWorkers: true} }, listedFirst, tooSmall},
		"four halves": {func(s *spec, _ *Worker) {
			s.MultiNode = &volleyv1.MultiNode{Nodes: 1, RanksPerNode: 4}
			s.Resources.GpuRequest = &volleyv1.GpuRequest{ShareMilli: 500}
		}, "[2][2][3][3]", ""},
		"too little memory": {func(s *spec, w *Worker) {
			s.Resources.GpuRequest = &volleyv1.GpuRequest{MemoryBytes: 100 << 30}
			w.devices[1].Info.MemoryBytes = 141 << 30
		}, "[1]", tooSmall},
		"taken by others": {func(s *spec, w *Worker) {
			s.Resources.Gpu = 2
			w.setForeignUse(&volleyv1.ForeignUse{Uuid: "GPU-2", MemoryBytes: 70 << 30})
		}, "", ""},
		"before the worker's": {func(_ *spec, w *Worker) { w.Hello.VisibleGpus = new("1") }, listed, ""},
		"the worker's": {func(s *spec, w *Worker) {
			s.VisibleGpus = nil
			w.Hello.VisibleGpus = new("GPU-1")
		}, "[1]", ""},
		"another machine": {func(_ *spec, w *Worker) { w.Hello.LaunchId = "1" }, all, ""},
		"mixed models":    {func(_ *spec, w *Worker) { w.Hello.Devices[0].Name = "T400" }, listed, "order of nvidia-smi"},
		"mixed models by bus": {func(s *spec, w *Worker) {
			w.Hello.Devices[0].Name = "T400"
			s.CountsGpusByBus = true
		}, listed, ""},
	} {
		s := &spec{Resources: &volleyv1.Resources{Gpu: 1}, VisibleGpus: new("2,3")}
		w := workerWithFourGPUs()
		c.change(s, w)
		shape := taskShape(s)
		if got := takeAllGPUs(w, shape); got != c.want {
			t.Errorf("%s: tasks get %s, want %s", name, got, c.want)
		}
		got := gpuListWarningOn(w, &Job{Spec: s, Place: NewPlace(s)}, &shape)
		if !strings.Contains(finding.Sentence(got), c.warning) || finding.GPUListNotKept.Is(got) != (c.warning != "") {
			t.Errorf("%s: the warning is %q, want %q", name, got, c.warning)
		}
	}
}

func TestNoGPUListWarningFromLaterWorker(t *testing.T) {
	t.Parallel()
	spec := &volleyv1.JobSpec{Resources: &volleyv1.Resources{Gpu: 3}}
	ended := &Job{Spec: spec, Shape: taskShape(spec), Place: NewPlace(spec), terminal: true, jobProgress: &jobProgress{Stopped: 5}}
	w := workerWithFourGPUs()
	w.Hello.VisibleGpus = new("1")
	for connected, isWarned := range map[int64]bool{4: true, 6: false} {
		w.Connected = connected
		if got := gpuListWarningOn(w, ended, &ended.Shape); (got != nil) != isWarned {
			t.Errorf("connected at %d: the warning is %q", connected, got)
		}
	}
}

func TestOrderOfGPUs(t *testing.T) {
	t.Parallel()
	w := workerWithFourGPUs()
	w.setForeignUse(&volleyv1.ForeignUse{Uuid: "GPU-0", Computes: true})
	w.devices[1].Info.MemoryBytes = 4 << 30
	w.setForeignUse(&volleyv1.ForeignUse{Uuid: "GPU-2", HasComputeProcess: true})
	w.setForeignUse(&volleyv1.ForeignUse{Uuid: "GPU-3", AdmitsOneProcess: true})
	for share, want := range map[uint32]string{WholeDevice: "[3][2][1][0]", 500: "[3][2][2][1][1][0][0]"} {
		if got := takeAllGPUs(w, Shape{GPU: 1, Share: share}); got != want {
			t.Errorf("shares of %d get %s, want %s", share, got, want)
		}
	}
}

func TestGrantsOfOlderLeaderIgnoreListAndMode(t *testing.T) {
	t.Parallel()
	w := workerWithFourGPUs()
	w.Hello.VisibleGpus = new("3")
	w.setForeignUse(&volleyv1.ForeignUse{Uuid: "GPU-0", AdmitsOneProcess: true})
	room := w.roomForEntries()
	for i := range 8 {
		if !room.takeAt(Shape{GPU: 1, Share: 500}, []uint32{uint32(3 - i/2)}) {
			t.Errorf("half %d is refused", i)
		}
	}
}
