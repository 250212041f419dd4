// SPDX-License-Identifier: Apache-2.0

package gpuwatch

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/volley-batch/volley/internal/job/gpulib"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/gpu"
)

var busyRemark = finding.GPUBusy.New("", "busy GPU: others compute on it too, which slows both")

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
	// isDenied says that the job has no GPUs, and has not said that it wants none.
	isDenied bool

	// unfitTorch is what ExamineTorch has found, until a task is seen to use a GPU or a PyTorch that fits.
	unfitTorch atomic.Pointer[volleyv1.Finding]

	mu     sync.Mutex
	driver gpulib.Driver
	// libraries are those that tasks have loaded, by name. firstLibrary is the earliest.
	libraries    map[string]gpulib.Obstacle
	firstLibrary string
	// The latest ended tasks have all had lastUnderuse, for underuseTime in sum. So short tasks count too.
	lastUnderuse underuse
	underuseTime time.Duration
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
	j := &Job{number: number, spec: spec, driver: node.Driver, isDenied: isDenied, libraries: map[string]gpulib.Obstacle{}}
	if isDenied {
		j.firstLibrary = gpulib.NameOf(spec.GetGpuLibrary())
	}
	return j
}

// ExamineTorch is called before the first task, with the folder of the PyTorch that tasks will import. askDriver is
// for a node whose GPUs are only counted.
func (j *Job) ExamineTorch(dir string, askDriver func() gpulib.CUDA) {
	site := filepath.Dir(dir)
	build, _ := gpulib.ReadTorchCUDA(site)
	mayOnlyLoadData := build == 0 && gpulib.HasOtherThanTorch(site)
	if mayOnlyLoadData || findCPUSetting(j.spec) != "" {
		return
	}
	driver := j.currentDriver()
	if driver.CUDA == 0 {
		driver.CUDA = askDriver()
		j.mu.Lock()
		j.driver = driver
		j.mu.Unlock()
	}
	if obstacle := gpulib.FindObstacle(gpulib.OfPackage(dir), driver); obstacle.IsCertain && driver.CUDA > 0 {
		j.unfitTorch.Store(newUnused(obstacle.Text, ""))
	}
}

func (j *Job) currentDriver() gpulib.Driver {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.driver
}

// UnfitTorch returns the warning of ExamineTorch; nil: none, or j is nil. It does not block.
func (j *Job) UnfitTorch() *volleyv1.Finding {
	if j == nil {
		return nil
	}
	return j.unfitTorch.Load()
}

// ExplainFailure is called for a task that has failed, and returns why its libraries cannot use a GPU; nil: they may.
func (j *Job) ExplainFailure(t Task) *volleyv1.Finding {
	if j.isDenied || t.Activity.Used > 0 {
		return nil
	}
	j.addImports(t)
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.hasOnlyObstacles() && !j.hasUsedGPU {
		return j.describeUnused(gpu.Activity{})
	}
	return j.UnfitTorch()
}

// noteActivity takes back the warning of ExamineTorch if it was wrong, as with NVIDIA's libraries for forward compatibility.
func (j *Job) noteActivity(a gpu.Activity) {
	if a.Used > 0 {
		j.unfitTorch.Store(nil)
	}
}

// EndTask is called for a task that has succeeded, and returns the remark on it; nil: none.
func (j *Job) EndTask(t Task) *volleyv1.Finding {
	j.noteActivity(t.Activity)
	remark := cmp.Or(j.remarkOnOwnUse(t), j.UnfitTorch())
	if remark == nil && t.OthersCompute {
		return busyRemark
	}
	return remark
}

func (j *Job) remarkOnOwnUse(t Task) *volleyv1.Finding {
	if j.isSuspect(t) {
		j.addImports(t)
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.isDenied {
		return j.describeHidden()
	}
	if j.isKnownFromLibraries(t) {
		j.lastUnderuse = noneUsed
		j.lastRemark = j.newWarning(t, j.describeUnused(t.Activity))
		return j.lastRemark.GetFinding()
	}
	if t.Activity.Held == 0 {
		return nil // it was not measured
	}
	j.hasUsedGPU = j.hasUsedGPU || t.Activity.Used > 0
	found := underuseOf(t.Activity)
	if found != j.lastUnderuse {
		j.lastUnderuse = found
		j.underuseTime = 0
		j.lastRemark = nil
	}
	j.underuseTime += t.Activity.Age
	isSure := j.underuseTime >= patience[found].ended || (found == noneUsed && j.hasOnlyObstacles())
	if found == nothingWrong || !isSure {
		return nil
	}
	j.lastRemark = j.newWarning(t, j.describeUnused(t.Activity))
	return j.lastRemark.GetFinding()
}

// warningOf returns what to say while a task runs, or nil.
func (j *Job) warningOf(t Task, sinceSeen, sinceLoading time.Duration) *volleyv1.TaskWarning {
	j.noteActivity(t.Activity)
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

func (j *Job) newWarning(t Task, f *volleyv1.Finding) *volleyv1.TaskWarning {
	return &volleyv1.TaskWarning{Job: j.number, Index: t.Key.Index, Text: finding.Sentence(f), Finding: f}
}

// isSuspect reports whether a closer look at a task could change what is said of it.
func (j *Job) isSuspect(t Task) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.isDenied {
		return j.firstLibrary == ""
	}
	return (t.IsUnmeasured && !j.hasUsedGPU) || underuseOf(t.Activity) != nothingWrong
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
	obstacle := gpulib.FindObstacle(lib, j.currentDriver())
	if lib.Name == gpulib.NameOf("torch") && obstacle.Text == "" { // the task has chosen another environment
		j.unfitTorch.Store(nil)
	}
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

func (j *Job) describeHidden() *volleyv1.Finding {
	if j.firstLibrary == "" {
		return nil
	}
	message := "hidden GPU: the program loads " + j.firstLibrary + ", but sees no GPU because the job asks for none"
	return finding.GPUHidden.NewWithRemedy(j.firstLibrary, message, howToAskForGPU(j.spec))
}

func (j *Job) describeUnused(a gpu.Activity) *volleyv1.Finding {
	return newUnused(j.likelyCause(a))
}

func newUnused(cause, remedy string) *volleyv1.Finding {
	return finding.GPUUnused.NewWithRemedy("", "unused GPU: "+cause, remedy)
}

func (j *Job) likelyCause(a gpu.Activity) (cause, remedy string) {
	switch underuseOf(a) {
	case someUnused:
		return fmt.Sprintf("the task has used only %d of its %d GPUs", a.Used, a.Held), "start a process for each, as torchrun does, or ask for fewer"
	case onlyMemoryUsed:
		return "the task holds GPU memory, but was never seen to compute there", "check that the model and the data are on the GPU"
	}
	if setting := findCPUSetting(j.spec); setting != "" {
		return "the job chooses the CPU with `" + setting + "`, so remove that or `gpu`", ""
	}
	for _, name := range slices.Sorted(maps.Keys(j.libraries)) {
		if text := j.libraries[name].Text; text != "" {
			return text, ""
		}
	}
	const checkLocalRank = "check that it chooses the device by LOCAL_RANK"
	switch {
	case j.firstLibrary == "" && j.spec.GetMultiNode() != nil:
		return "the rank has put nothing on its GPU", checkLocalRank
	case j.firstLibrary == "":
		return "the task has put nothing on it, and was not seen to load a GPU library", "remove `gpu` if it needs none"
	case j.spec.GetMultiNode() != nil:
		return "the rank loads " + j.firstLibrary + ", but has put nothing on its GPU", checkLocalRank
	}
	return "the task loads " + j.firstLibrary + ", but has put nothing on the GPU", finding.GPUUnused.Remedy
}
