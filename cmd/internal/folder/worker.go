// SPDX-License-Identifier: Apache-2.0

package folder

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/volley-batch/volley/embedded"
	"github.com/volley-batch/volley/internal/sys/inherited"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker"
)

// WorkerOptions configure the worker of a command, and of the background process that follows it.
type WorkerOptions struct {
	// CPUMilli is its capacity in thousandths of a CPU. Zero means the whole machine.
	CPUMilli int64
	// MaxOutput is worker.Config.MaxOutputBytes.
	MaxOutput int64
	// Devices finds its GPUs. If it is nil, Program.Devices does.
	Devices worker.OpenDevices
	// FakeGPUs is the file that Devices reads, if it reads one.
	FakeGPUs string

	// startsAtOnce is for a background process: it skips the handoverDelay, and the command waits for its worker.
	startsAtOnce bool
}

// FindMachineSize returns the CPUs and the memory of a worker with these options.
func (w *WorkerOptions) FindMachineSize() *volleyv1.Resources {
	size := worker.DetectCapacity()
	size.CpuMilli = cmp.Or(w.CPUMilli, size.GetCpuMilli())
	return size
}

// ReadNodeID returns the id of a state directory's own worker, or "".
func ReadNodeID(dir string) string { return worker.ReadNodeID(filepath.Join(dir, "worker")) }

// Worker is the worker of this process.
type Worker struct {
	instance *embedded.Instance
	options  WorkerOptions
}

// Kill ends the tasks of this command without a grace period, for a process that is about to exit, and returns their
// number. It leaves those of other commands to a background process. It may be called while the session is in use.
func (w *Worker) Kill() int {
	killed, othersGoOn := w.instance.Kill()
	if othersGoOn {
		_ = startBackground(w.instance.Dir(), w.options) // else the next command adopts them
	}
	return killed
}

// checkInheritedSettings returns the warning for a command with own settings whose tasks one of parents starts, or nil.
func checkInheritedSettings(parents []inherited.Settings, own inherited.Settings, spec *volleyv1.JobSpec) *volleyv1.Finding {
	for _, parent := range parents {
		if spec.GetBatchScript() != nil { // its umask travels with it
			parent.Umask = own.Umask
		}
		if differences := parent.Differences(own); len(differences) > 0 {
			text := fmt.Sprintf("process %d of another command starts the tasks of this folder, so they get %s", parent.PID, strings.Join(differences, ", "))
			return finding.InheritedProcessSettings.New("", text, "pid", fmt.Sprint(parent.PID))
		}
	}
	return nil
}

// isInTaskOf reports whether a running task of a state directory has started this command. Such a command must not
// start a worker: that, and any process that it leaves the tasks to, would end with the task.
func isInTaskOf(dir string) bool {
	node, _, isInTask := strings.Cut(os.Getenv("VOLLEY_WORKER"), "/")
	return isInTask && node == worker.ReadNodeID(filepath.Join(dir, "worker")) && len(embedded.TaskParents(dir)) > 0
}
