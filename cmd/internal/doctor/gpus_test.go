// SPDX-License-Identifier: Apache-2.0

package doctor

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/text/finding"
)

func TestGPUs(t *testing.T) {
	t.Parallel()
	const (
		driver = "dev/nvidia0 dev/nvidia1 dev/nvidiactl proc/driver/nvidia/version sys/module/nvidia "
		sound  = driver + "dev/nvidia-uvm sys/module/nvidia_uvm "
		on     = "Enabled\nEnabled\n"
	)
	for name, tt := range map[string]struct {
		files, programs, modes string
		smiErr                 error
		// One finding says detail. It is the only warning if there is a remedy, and else there is none.
		detail, remedy string
	}{
		"none":             {detail: "no NVIDIA device"},
		"sound":            {files: sound, modes: on, detail: "2 NVIDIA devices; NVRM 550"},
		"no driver":        {files: "dev/nvidia0", detail: "no driver", remedy: "modprobe nvidia"},
		"only on the bus":  {files: "sys/bus/pci/devices/0/vendor sys/bus/pci/devices/0/class", detail: "1 NVIDIA GPU on the PCI bus", remedy: "install the NVIDIA driver"},
		"no device":        {files: "proc/driver/nvidia/version", detail: "no device", remedy: "sudo nvidia-smi"},
		"no module":        {files: driver, modes: on, detail: "nvidia-uvm is not loaded", remedy: "nvidia-modprobe -u -c 0"},
		"no node":          {files: driver + "sys/module/nvidia_uvm", modes: on, detail: "/dev/nvidia-uvm is missing", remedy: "nvidia-modprobe -u -c 0"},
		"not persistent":   {files: sound, modes: "Enabled\nDisabled\n", detail: "off for 1 GPU", remedy: "nvidia-smi -pm 1"},
		"no such mode":     {files: sound, modes: "[N/A]\n", detail: "no such mode"},
		"nvidia-smi fails": {files: sound, modes: "version mismatch\nmore\n", smiErr: errors.New("exit status 18"), detail: "18 version mismatch", remedy: "nvidia-smi"},
		"Docker":           {files: sound, modes: on, programs: "docker nvidia-ctk", detail: "installed"},
		"Docker alone":     {files: sound, modes: on, programs: "docker", detail: "with Docker have no GPUs", remedy: "--runtime=docker"},
		"Podman":           {files: sound + "var/run/cdi/nvidia.yaml", modes: on, programs: "podman nvidia-ctk", detail: "installed"},
		"Podman alone":     {files: sound, modes: on, programs: "docker podman", detail: "with Podman have no GPUs", remedy: "install nvidia-container-toolkit && sudo nvidia-ctk cdi"},
		"no specification": {files: sound, modes: on, programs: "podman nvidia-ctk", detail: "no CDI specification", remedy: "cdi generate"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := gpuHost{
				root:             t.TempDir(),
				hasProgram:       func(name string) bool { return slices.Contains(strings.Fields(tt.programs), name) },
				persistenceModes: func() (string, error) { return tt.modes, tt.smiErr },
			}
			for f := range strings.FieldsSeq(tt.files) {
				path := filepath.Join(h.root, f)
				text := cmp.Or(map[string]string{"vendor": "0x10de\n", "class": "0x030200\n"}[filepath.Base(f)], "NVRM 550\nGCC 12\n")
				if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
					t.Fatal(err)
				}
			}
			var r Report
			h.check(&r)
			if tt.remedy != "" {
				wantKind(t, r, finding.GPUSetupIncomplete)
			}
			found := slices.ContainsFunc(r, func(f Finding) bool {
				return strings.Contains(f.Detail, tt.detail) && strings.Contains(f.Remedy, tt.remedy)
			})
			if !found || r.Count(Warn) != min(1, len(tt.remedy)) {
				t.Errorf("want %q with the remedy %q:\n%v", tt.detail, tt.remedy, r)
			}
		})
	}
}
