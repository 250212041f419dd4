// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/job/gpuname"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// gpuList is what a CUDA_VISIBLE_DEVICES means for tasks of one shape on one worker. The zero value is no list.
type gpuList struct {
	text string
	// isListed goes by position in the worker's table.
	isListed []bool
	// isBinding: the job fits on the listed devices once they are free, and so gets no others.
	isBinding bool
}

func (l gpuList) omits(position int) bool { return l.isListed != nil && !l.isListed[position] }

func (l gpuList) excludes(position int) bool { return l.isBinding && l.omits(position) }

// describe names the variable, its value and its owner for users.
func (l gpuList) describe(w *Worker, t *Shape) string {
	text := fmt.Sprintf("CUDA_VISIBLE_DEVICES=%.200q", l.text)
	if !t.HasVisibleGPUs {
		text += " of the worker " + w.Name()
	}
	return text
}

// resolveGPUList takes the job's list, or else the worker's. A machine that a pool has started is not the one that the
// job's shell has meant.
func resolveGPUList(h *volleyv1.Hello, devices []Device, t *Shape) (list gpuList) {
	switch {
	case t.GPU == 0, len(h.GetDevices()) == 0, h.GetLaunchId() != "":
		return list
	case h.GetDevices()[0].Number == nil: // counted GPUs, or an older worker
		return list
	case t.HasVisibleGPUs:
		list.text = t.VisibleGPUs
	case h.VisibleGpus != nil:
		list.text = h.GetVisibleGpus()
	default:
		return list
	}
	identities := make([]gpuname.Identity, len(devices))
	for i := range devices {
		info := devices[i].Info
		identities[i] = gpuname.Identity{Number: -1, UUID: info.GetUuid(), Parent: info.GetParentUuid()}
		if info.Number != nil {
			identities[i].Number = int(info.GetNumber())
		}
	}
	list.isListed = gpuname.ResolveList(list.text, identities)
	list.isBinding = fitsOnListed(devices, list.isListed, t)
	return list
}

// fitsOnListed ignores what tasks and others hold now: for that a job waits.
func fitsOnListed(devices []Device, isListed []bool, t *Shape) bool {
	tasksByDevice := make([]int64, 0, len(devices))
	for i := range devices {
		if d := &devices[i]; isListed[i] && d.usable() && d.matches(t) {
			tasksByDevice = append(tasksByDevice, d.tasksWhenEmpty(t))
		}
	}
	slices.Sort(tasksByDevice)
	// A task needs distinct devices, and a set of them holds as many tasks as its smallest.
	tasks := int64(0)
	for i := int64(len(tasksByDevice)) - t.GPU; i >= 0; i -= t.GPU {
		tasks += tasksByDevice[i]
	}
	return tasks > 0 && tasks*t.GPU >= int64(t.GPUsTogether)
}

// taskShape is what a task of the job needs.
func taskShape(spec *volleyv1.JobSpec) Shape { return shapeInJob(spec, spec.GetResources()) }

// shapeInJob is ShapeOf with what the rest of the job says about the choice of GPUs.
func shapeInJob(spec *volleyv1.JobSpec, r *volleyv1.Resources) Shape {
	shape := ShapeOf(r)
	if shape.GPU <= 0 {
		return shape
	}
	shape.HasVisibleGPUs = spec.VisibleGpus != nil
	shape.VisibleGPUs = spec.GetVisibleGpus()
	m := spec.GetMultiNode()
	if m == nil {
		return shape
	}
	together := shape.GPU
	if m.GetShareWorkers() {
		together = 0
		for node := range min(sharding.MinNodes(m), maxDevices) {
			together += sharding.RankResources(spec, node).GetGpu()
		}
	}
	together *= int64(sharding.RanksPerNode(m))
	if together > shape.GPU {
		shape.GPUsTogether = uint16(min(together, math.MaxUint16))
	}
	return shape
}

// DescribeGPUList names the list that keeps tasks of the shape off some of the worker's GPUs; empty: there is none.
func DescribeGPUList(w *Worker, t Shape) string {
	if list := resolveGPUList(w.Hello, w.devices, &t); list.isBinding && slices.Contains(list.isListed, false) {
		return list.describe(w, &t)
	}
	return ""
}

// WarnOfGPUList says that tasks of the job may get other GPUs than its user has listed, or returns nil.
func WarnOfGPUList(st *State, j *Job) *volleyv1.Finding {
	shapes := []Shape{j.Shape}
	for _, group := range j.Spec.GetMultiNode().GetGroups() {
		shapes = append(shapes, j.NodeShape(group.GetFirst()))
	}
	for _, shape := range shapes {
		if shape.GPU == 0 || (j.terminal && j.attempts == 0) {
			continue
		}
		for _, w := range st.Workers() {
			if warning := gpuListWarningOn(w, j, &shape); warning != nil {
				return warning
			}
		}
	}
	return nil
}

func gpuListWarningOn(w *Worker, j *Job, t *Shape) *volleyv1.Finding {
	if j.terminal && w.Connected > j.Stopped {
		return nil // it may have had other GPUs, or another list
	}
	list := resolveGPUList(w.Hello, w.devices, t)
	if !slices.Contains(list.isListed, false) || !j.Place.Matches(w) {
		return nil
	}
	room := w.EmptyRoom()
	hasNumbers := !strings.Contains(list.text, "GPU-") && !strings.Contains(list.text, "MIG-")
	mayCountBySpeed := t.HasVisibleGPUs && hasNumbers && !j.Spec.GetCountsGpusByBus()
	switch {
	case room.Fits(*t) == 0, w.Status != NodeReady && !t.HasVisibleGPUs:
		return nil
	case !slices.Contains(list.isListed, true):
		return finding.GPUListNotKept.NewWithRemedy(list.text, list.describe(w, t)+" names no GPU of the machine, so tasks may take any", "list numbers or UUIDs from `nvidia-smi -L`, or unset it")
	case !list.isBinding:
		return finding.GPUListNotKept.NewWithRemedy(list.text, "the job does not fit on the GPUs in "+list.describe(w, t)+", so its tasks may take others too", "list more, or ask for less")
	case mayCountBySpeed && hasMixedModels(w.Hello.GetDevices()):
		return finding.GPUListNotKept.NewWithRemedy(list.text, list.describe(w, t)+" is read in the order of nvidia-smi, but CUDA counts the fastest GPU first", "list UUIDs, or set CUDA_DEVICE_ORDER=PCI_BUS_ID")
	}
	return nil
}

func hasMixedModels(devices []*volleyv1.Device) bool {
	modelOf := func(d *volleyv1.Device) string {
		model, _, _ := strings.Cut(d.GetName(), " MIG ")
		return model
	}
	return slices.ContainsFunc(devices, func(d *volleyv1.Device) bool { return modelOf(d) != modelOf(devices[0]) })
}
