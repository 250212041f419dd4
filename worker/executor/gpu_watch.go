// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"os"
	"runtime"

	"github.com/volley-batch/volley/internal/aws/awsid"
	"github.com/volley-batch/volley/internal/job/gpulib"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/devices"
	"github.com/volley-batch/volley/worker/gpu"
	"github.com/volley-batch/volley/worker/internal/gpuwatch"
)

// driverOf describes the GPU with the most memory, since a smaller one may only drive a monitor.
func driverOf(devs *devices.Manager) gpulib.Driver {
	var largest gpu.Device
	if monitor := devs.Monitor(); monitor != nil {
		for _, d := range monitor.Devices() {
			if d.Memory >= largest.Memory {
				largest = d
			}
		}
	}
	return gpulib.Driver{CUDA: gpulib.CUDA(largest.CUDA), Capability: largest.Capability}
}

// newGPUWatch returns nil if there is nothing to watch.
func newGPUWatch(cfg *Config, j *Job) *gpuwatch.Job {
	if cfg.Devices.Count() == 0 || j.Spec.GetCompanion() != nil {
		return nil
	}
	visible, isSet := os.LookupEnv(devices.CUDAVariable)
	isHiddenByUser := isSet && (visible == "" || visible == "-1")
	showsAll := cfg.InPod || cfg.Devices.IsReadBySMI()
	hidesGPUs := !showsAll && !isHiddenByUser && !awsid.RunsAsOnAws(j.Spec)
	return gpuwatch.NewJob(j.Number, j.Spec, gpuwatch.Node{Driver: driverOf(cfg.Devices), HidesGPUs: hidesGPUs})
}

// WatchedTask describes a running task to a gpuwatch.Inspector. Its Job is nil if it is not watched.
func WatchedTask(devs *devices.Manager, t *Task, index uint64) gpuwatch.Task {
	if t.job == nil || t.job.gpuWatch.Load() == nil {
		return gpuwatch.Task{}
	}
	watched := gpuwatch.Task{Job: t.job.gpuWatch.Load(), Key: deviceKey(t, index), PID: int(t.pid.Load()), Imports: t.observer.Load()}
	if monitor := devs.Monitor(); monitor != nil {
		watched.Activity = monitor.ActivityOf(watched.Key)
		watched.OthersCompute = devs.OthersCompute(t.Devices)
	}
	mayUseCUDA := runtime.GOOS == "linux" && !t.Devices.IsEmpty() // on a Mac, builds without CUDA use the GPU
	watched.IsUnmeasured = mayUseCUDA && watched.Activity.Held == 0
	return watched
}

// remarkOnGPUs returns the remark on a process that has ended as r says; nil: none. It is called before endDevices.
func remarkOnGPUs(devs *devices.Manager, t *Task, index uint64, r *Result) *volleyv1.Finding {
	watched := WatchedTask(devs, t, index)
	switch {
	case watched.Job == nil:
	case r.succeeded():
		return watched.Job.EndTask(watched)
	case r.Outcome == volleyv1.Outcome_OUTCOME_FAILED && runtime.GOOS == "linux":
		return watched.Job.ExplainFailure(watched)
	}
	return nil
}

// addGPURemark completes the result of a task. The reason of a failed one stays, because retry rules match it, and
// one of AWS Batch gets nothing, since its clients take a reason for an error.
func addGPURemark(s *Slot, t *Task, r *Result) {
	switch {
	case s.gpuRemark == nil, awsid.RunsAsOnAws(t.Spec):
	case r.succeeded():
		r.addRemark(s.gpuRemark)
	case r.Outcome == volleyv1.Outcome_OUTCOME_FAILED:
		r.addFinding(s.gpuRemark)
	}
}
