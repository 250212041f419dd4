// SPDX-License-Identifier: Apache-2.0

package gpu

import (
	"context"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/volley-batch/volley/internal/job/gpuname"
)

// UVMRemedy loads the module nvidia-uvm and makes its device node (nvidia-modprobe(1), R580).
const UVMRemedy = "sudo nvidia-modprobe -u -c 0"

// MissingUVM says what CUDA lacks of the driver's unified memory, on the machine whose files are below root;
// empty: nothing, or there is no driver of the usual kind.
//
// NVML works without it. CUDA loads it through nvidia-modprobe (NVIDIA/enroot issue 106), which is setuid
// root, and so fails in a task with no_new_privs (apptainer/singularity issue 1441).
func MissingUVM(root string) string {
	has := func(path string) bool {
		_, err := os.Stat(filepath.Join(root, path))
		return err == nil
	}
	switch {
	case !has("dev/nvidiactl"): // as under WSL
		return ""
	case has("sys/module/nvidia") && !has("sys/module/nvidia_uvm"): // some containers show no modules
		return "the module nvidia-uvm is not loaded"
	case !has("dev/nvidia-uvm"):
		return "/dev/nvidia-uvm is missing"
	}
	return ""
}

// setupTimeout bounds a program that prepares for the use of GPUs.
const setupTimeout = 30 * time.Second

// LoadUVM loads nvidia-uvm if the source has devices and the module is missing, as any CUDA program outside of a task
// would. WarnOfSetup reports what is missing afterwards.
func LoadUVM(src Source, log *slog.Logger) { loadUVM(src, "/", "nvidia-modprobe", log) }

func loadUVM(src Source, root, modprobe string, log *slog.Logger) {
	if len(src.Devices()) == 0 || MissingUVM(root) == "" {
		return
	}
	if err := runBriefly(modprobe, "-u", "-c", "0"); err != nil {
		log.Info("could not load nvidia-uvm", "error", err)
	}
}

// FindNVMLProgram returns the path of the build with NVML that lies beside a static program. It fails if there is
// none, or if it cannot run here, as in an image without glibc.
func FindNVMLProgram(static string) (string, error) {
	path := static + gpuname.NVMLSuffix
	return path, runBriefly(path, "worker", "--help")
}

func runBriefly(program string, args ...string) error {
	ctx, cancel := context.WithTimeout(context.Background(), setupTimeout)
	defer cancel()
	return exec.CommandContext(ctx, program, args...).Run()
}

// WarnOfSetup logs what an operator may not expect of this machine's real devices.
func WarnOfSetup(src Source, log *slog.Logger) { warnOfSetup(src, "/", log) }

func warnOfSetup(src Source, root string, log *slog.Logger) {
	if len(src.Devices()) == 0 {
		return
	}
	if missing := MissingUVM(root); missing != "" {
		log.Warn("CUDA may fail in tasks, which cannot load nvidia-uvm themselves", "reason", missing, "remedy", UVMRemedy)
	}
}
