// SPDX-License-Identifier: Apache-2.0

package gpuwatch

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/volley-batch/volley/internal/job/gpulib"
	"github.com/volley-batch/volley/internal/text/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/gpu"
)

const busyRemark = why.BusyGPU + "others compute on it too, which slows both: `nvidia-smi` shows who, and a lower `concurrency` or CUDA_VISIBLE_DEVICES keeps tasks off it"

// Node describes the GPUs of a worker.
type Node struct {
	Driver gpulib.Driver
	// HidesGPUs says that a task without GPUs would have seen some, had it been started by hand.
	HidesGPUs bool
}

// Job has what the tasks of one job have shown on this node.
type Job struct {
	number uint64
	spec   *volleyv1.JobSpec
	driver gpulib.Driver
	// isDenied says that the job has no GPUs, and has not said that it wants none.
	isDenied bool

	mu sync.Mutex
	// libraries are those that tasks have loaded, by name. firstLibrary is the earliest.
	libraries    map[string]gpulib.Obstacle
	firstLibrary string
	// The latest ended tasks have all had lastFinding, for findingTime in sum. So short tasks count too.
	lastFinding finding
	findingTime time.Duration
	// lastRemark is that on the latest of them, or nil.
	lastRemark *volleyv1.TaskWarning
	// hasUsedGPU says that an ended task was measured to use one, whatever its libraries suggest.
	hasUsedGPU bool
}

// NewJob returns nil if there is nothing to watch.
func NewJob(number uint64, spec *volleyv1.JobSpec, node Node) *Job {
	isDenied := !gpulib.AsksForGPUs(spec)
	if isDenied && (!node.HidesGPUs || hasChosenDevice(spec)) {
		return nil
	}
	return &Job{
		number: number, spec: spec, driver: node.Driver, isDenied: isDenied,
		libraries: map[string]gpulib.Obstacle{}, firstLibrary: gpulib.NameOf(spec.GetGpuLibrary()),
	}
}

// EndTask is called for a task that has succeeded, and returns the remark on it; empty: none.
func (j *Job) EndTask(t Task) string {
	remark := j.remarkOnOwnUse(t)
	if remark == "" && t.OthersCompute {
		return busyRemark
	}
	return remark
}

func (j *Job) remarkOnOwnUse(t Task) string {
	if j.isSuspect(t) {
		j.addImports(t)
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.isDenied {
		return j.describeHidden()
	}
	if j.isKnownFromLibraries(t) {
		j.lastFinding = noneUsed
		j.lastRemark = j.newWarning(t, j.describeUnused(t.Activity))
		return j.lastRemark.GetText()
	}
	if t.Activity.Held == 0 {
		return "" // it was not measured
	}
	j.hasUsedGPU = j.hasUsedGPU || t.Activity.Used > 0
	found := findingOf(t.Activity)
	if found != j.lastFinding {
		j.lastFinding = found
		j.findingTime = 0
		j.lastRemark = nil
	}
	j.findingTime += t.Activity.Age
	isSure := j.findingTime >= patience[found].ended || (found == noneUsed && j.hasOnlyObstacles())
	if found == nothingWrong || !isSure {
		return ""
	}
	j.lastRemark = j.newWarning(t, j.describeUnused(t.Activity))
	return j.lastRemark.GetText()
}

// warningOf returns what to say while a task runs, or nil.
func (j *Job) warningOf(t Task, sinceSeen, sinceLoading time.Duration) *volleyv1.TaskWarning {
	j.mu.Lock()
	defer j.mu.Unlock()
	switch {
	case j.isDenied && j.firstLibrary != "":
		return j.newWarning(t, j.describeHidden())
	case isWarningDue(t.Activity, sinceLoading, j.hasOnlyObstacles()), j.isKnownFromLibraries(t) && sinceSeen >= importTime:
		return j.newWarning(t, j.describeUnused(t.Activity))
	case t.OthersCompute && j.lastRemark == nil:
		return j.newWarning(t, busyRemark)
	}
	return j.lastRemark
}

func (j *Job) newWarning(t Task, text string) *volleyv1.TaskWarning {
	return &volleyv1.TaskWarning{Job: j.number, Index: t.Key.Index, Text: text}
}

// isSuspect reports whether a closer look at a task could change what is said of it.
func (j *Job) isSuspect(t Task) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.isDenied {
		return j.firstLibrary == ""
	}
	return (t.IsUnmeasured && !j.hasUsedGPU) || findingOf(t.Activity) != nothingWrong
}

func (j *Job) addImports(t Task) {
	for _, dir := range t.Imports.NewGPULibraries() {
		j.addLibrary(gpulib.OfPackage(dir))
	}
}

func (j *Job) addLibrary(lib gpulib.Library) {
	if lib.Name == "" {
		return
	}
	obstacle := gpulib.FindObstacle(lib, j.driver)
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.libraries[lib.Name].Text == "" { // a path within an image shows nothing from outside
		j.libraries[lib.Name] = obstacle
	}
	if j.firstLibrary == "" {
		j.firstLibrary = lib.Name
	}
}

// hasOnlyObstacles reports whether the job has libraries, and none can use a GPU. Called under mu, like all that follow.
func (j *Job) hasOnlyObstacles() bool {
	for _, obstacle := range j.libraries {
		if !obstacle.IsCertain {
			return false
		}
	}
	return len(j.libraries) > 0
}

// isKnownFromLibraries reports whether a task without measurements cannot have used its GPUs.
func (j *Job) isKnownFromLibraries(t Task) bool {
	return t.IsUnmeasured && !j.hasUsedGPU && j.hasOnlyObstacles()
}

func (j *Job) describeHidden() string {
	if j.firstLibrary == "" {
		return ""
	}
	return why.HiddenGPU + "the program loads " + j.firstLibrary + ", but sees no GPU because the job asks for none: " + howToAskForGPU(j.spec)
}

func (j *Job) describeUnused(a gpu.Activity) string {
	switch findingOf(a) {
	case someUnused:
		return why.UnusedGPU + fmt.Sprintf("the task has used only %d of its %d GPUs: start a process for each, as torchrun does, or ask for fewer", a.Used, a.Held)
	case onlyMemoryUsed:
		return why.UnusedGPU + "the task holds GPU memory, but was never seen to compute there: check that the model and the data are on the GPU"
	default:
		return why.UnusedGPU + j.likelyCause()
	}
}

func (j *Job) likelyCause() string {
	if setting := findCPUSetting(j.spec); setting != "" {
		return "the job chooses the CPU with `" + setting + "`, so remove that or `gpu`"
	}
	for _, name := range slices.Sorted(maps.Keys(j.libraries)) {
		if text := j.libraries[name].Text; text != "" {
			return text
		}
	}
	switch {
	case j.firstLibrary == "" && j.spec.GetMultiNode() != nil:
		return "the rank has put nothing on its GPU: check that it chooses the device by LOCAL_RANK"
	case j.firstLibrary == "":
		return "the task has put nothing on it, and was not seen to load a GPU library: remove `gpu` if it needs none"
	case j.spec.GetMultiNode() != nil:
		return "the rank loads " + j.firstLibrary + ", but has put nothing on its GPU: check that it chooses the device by LOCAL_RANK"
	}
	return "the task loads " + j.firstLibrary + ", but has put nothing on the GPU: check which device the program chooses"
}
