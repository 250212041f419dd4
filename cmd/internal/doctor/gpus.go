// SPDX-License-Identifier: Apache-2.0

package doctor

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
	"github.com/volley-batch/volley/worker/gpu"
)

// gpuHost is a machine whose NVIDIA setup is checked. No library is loaded.
type gpuHost struct {
	root       string // of its files: "/" except in tests
	hasProgram func(name string) bool
	// persistenceModes returns what nvidia-smi prints: Enabled, Disabled or [N/A], a line for each GPU.
	persistenceModes func() (string, error)
}

func thisGPUHost() gpuHost {
	return gpuHost{
		root:             "/",
		hasProgram:       func(name string) bool { _, err := exec.LookPath(name); return err == nil },
		persistenceModes: queryPersistenceModes,
	}
}

// smiTimeout is how long nvidia-smi may take. Without persistence it starts each GPU, in seconds.
const smiTimeout = 30 * time.Second

func queryPersistenceModes() (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), smiTimeout)
	defer cancel()
	var out []byte
	ended := make(chan error, 1)
	go func() { // a process that hangs in the driver survives SIGKILL
		var err error
		out, err = exec.CommandContext(ctx, "nvidia-smi", "--query-gpu=persistence_mode", "--format=csv,noheader").Output()
		ended <- err
	}()
	select {
	case err := <-ended:
		return string(out), err
	case <-ctx.Done():
		return "", fmt.Errorf("no answer within %s", smiTimeout)
	}
}

func (h gpuHost) glob(pattern string) []string {
	list, _ := filepath.Glob(filepath.Join(h.root, pattern)) // the patterns are valid
	return list
}

func (h gpuHost) check(r *Report) {
	devices := h.glob("dev/nvidia[0-9]*")
	b, err := os.ReadFile(filepath.Join(h.root, "proc/driver/nvidia/version"))
	driver := strings.TrimSpace(strings.SplitN(string(b), "\n", 2)[0])
	switch installed := gpu.CountInstalled(h.root); {
	case len(devices) == 0 && err != nil && installed > 0:
		r.warn("gpu", finding.GPUSetupIncomplete.New("", fmt.Sprintf("%s on the PCI bus and no driver", render.Plural(installed, "NVIDIA GPU"))))
	case len(devices) == 0 && err != nil:
		r.ok("gpu", "", "no NVIDIA device")
	case err != nil:
		r.warn("gpu", finding.GPUSetupIncomplete.NewWithRemedy("", fmt.Sprintf("%s and no driver in /proc/driver/nvidia", render.Plural(len(devices), "NVIDIA device")),
			"load the driver (sudo modprobe nvidia), or mount its files into the container"))
	case len(devices) == 0:
		r.warn("gpu", finding.GPUSetupIncomplete.NewWithRemedy("", fmt.Sprintf("the driver is loaded, but there is no device: %s", driver),
			"make the device files (sudo nvidia-smi), or pass them into the container"))
	default:
		r.ok("gpu", "", "%s; %s", render.Plural(len(devices), "NVIDIA device"), driver)
		h.checkUVM(r) // before nvidia-smi runs, which may load it
		h.checkPersistence(r)
		h.checkContainerToolkit(r)
	}
}

func (h gpuHost) checkUVM(r *Report) {
	if missing := gpu.MissingUVM(h.root); missing != "" {
		r.warn("gpu", finding.GPUSetupIncomplete.NewWithRemedy("nvidia-uvm", fmt.Sprintf("%s: CUDA fails in tasks, which cannot load it", missing),
			gpu.UVMRemedy+", after each boot; in a container, pass /dev/nvidia-uvm in"))
		return
	}
	r.ok("gpu", "nvidia-uvm", "available")
}

// checkPersistence asks nvidia-smi, since the daemon may run with the mode off (nvidia-persistenced(1),
// R535, --no-persistence-mode), and the mode may be on without it (NVIDIA, "Driver Persistence", R580).
func (h gpuHost) checkPersistence(r *Report) {
	modes, err := h.persistenceModes()
	switch off := strings.Count(modes, "Disabled"); {
	case err != nil:
		said, _, _ := strings.Cut(strings.TrimSpace(modes), "\n") // it prints its errors to standard output
		r.warn("gpu", finding.GPUSetupIncomplete.NewWithRemedy("persistence", fmt.Sprintf("not known: nvidia-smi: %s", strings.TrimSpace(fmt.Sprint(err, " ", said))),
			"install the driver's nvidia-smi, or mend what it reports"))
	case off > 0:
		r.warn("gpu", finding.GPUSetupIncomplete.NewWithRemedy("persistence", fmt.Sprintf("off for %s: the driver starts an unused GPU anew for each program, which takes seconds", render.Plural(off, "GPU")),
			"sudo systemctl enable --now nvidia-persistenced && sudo nvidia-smi -pm 1"))
	case strings.Contains(modes, "Enabled"):
		r.ok("gpu", "persistence", "on")
	default:
		r.ok("gpu", "persistence", "these GPUs have no such mode")
	}
}

// checkContainerToolkit checks what tasks need to start containers with GPUs. Docker needs the toolkit, and
// Podman a CDI specification that the toolkit writes (NVIDIA Container Toolkit 1.17, "Installing the NVIDIA
// Container Toolkit" and "Support for Container Device Interface").
func (h gpuHost) checkContainerToolkit(r *Report) {
	const (
		subject   = "container toolkit"
		install   = "add NVIDIA's repository, then: sudo apt-get install nvidia-container-toolkit && "
		forDocker = "sudo nvidia-ctk runtime configure --runtime=docker && sudo systemctl restart docker"
		forPodman = "sudo nvidia-ctk cdi generate --output=/etc/cdi/nvidia.yaml"
	)
	podman := h.hasProgram("podman")
	docker := h.hasProgram("dockerd") || h.hasProgram("docker") && !podman // Podman may go by that name too
	switch toolkit := h.hasProgram("nvidia-ctk"); {
	case !docker && !podman:
		r.ok("gpu", subject, "not needed without Docker or Podman")
	case !toolkit && docker:
		r.warn("gpu", finding.GPUSetupIncomplete.NewWithRemedy(subject, "not installed: containers that tasks start with Docker have no GPUs",
			install+forDocker))
	case !toolkit:
		r.warn("gpu", finding.GPUSetupIncomplete.NewWithRemedy(subject, "not installed: containers that tasks start with Podman have no GPUs",
			install+forPodman))
	case podman && len(h.glob("etc/cdi/*nvidia*"))+len(h.glob("var/run/cdi/*nvidia*")) == 0:
		r.warn("gpu", finding.GPUSetupIncomplete.NewWithRemedy(subject, "there is no CDI specification: containers that tasks start with Podman have no GPUs",
			forPodman))
	default:
		r.ok("gpu", subject, "installed")
	}
}
