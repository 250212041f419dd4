// SPDX-License-Identifier: Apache-2.0

package gpu

import (
	"log/slog"
	"os"
	"strings"
	"testing"

	_ "github.com/volley-batch/volley/internal/testing/envtest"
)

func TestWarnOfSetup(t *testing.T) {
	t.Parallel()
	const sound = "dev/nvidiactl dev/nvidia-uvm sys/module/nvidia sys/module/nvidia_uvm"
	for name, c := range map[string]struct {
		files   string
		devices int
		want    string
	}{
		"sound":            {files: sound, devices: 2},
		"no module":        {files: "dev/nvidiactl dev/nvidia-uvm sys/module/nvidia", devices: 1, want: `is not loaded" remedy="` + UVMRemedy},
		"no node":          {files: "dev/nvidiactl sys/module/nvidia sys/module/nvidia_uvm", devices: 1, want: "/dev/nvidia-uvm is missing"},
		"no modules shown": {files: "dev/nvidiactl dev/nvidia-uvm", devices: 1},
		"WSL":              {files: "dev/dxg", devices: 1},
		"no GPUs":          {files: "dev/nvidiactl"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			root := t.TempDir()
			for file := range strings.FieldsSeq(c.files) {
				write(t, root, file, "")
			}
			var log strings.Builder
			warnOfSetup(newScripted(c.devices), root, slog.New(slog.NewTextHandler(&log, nil)))
			if got := log.String(); !strings.Contains(got, c.want) || strings.Count(got, "\n") != min(1, len(c.want)) {
				t.Errorf("logged %q, want %q", got, c.want)
			}
		})
	}
}

func writeScript(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o700); err != nil {
		t.Fatal(err)
	}
}

func TestLoadUVM(t *testing.T) {
	root := t.TempDir()
	write(t, root, "dev/nvidiactl", "")
	writeScript(t, root+"/modprobe", "#!/bin/sh\necho \"$*\" >>\"${0%/*}/dev/nvidia-uvm\"\n")
	for devices, want := range []string{"", "-u -c 0\n", "-u -c 0\n"} {
		loadUVM(newScripted(devices), root, root+"/modprobe", slog.New(slog.DiscardHandler))
		if calls, _ := os.ReadFile(root + "/dev/nvidia-uvm"); string(calls) != want {
			t.Errorf("after a start with %d devices the calls are %q, want %q", devices, calls, want)
		}
	}
}

func TestFindNVMLProgram(t *testing.T) {
	for text, canRun := range map[string]bool{"#!/bin/sh\n": true, "#!/no/loader\n": false, "#!/bin/sh\nexit 127\n": false} {
		static := t.TempDir() + "/volley"
		writeScript(t, static+"-nvml", text)
		if _, err := FindNVMLProgram(static); (err == nil) != canRun {
			t.Errorf("%q: %v", text, err)
		}
	}
}
