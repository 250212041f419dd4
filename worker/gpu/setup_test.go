// SPDX-License-Identifier: Apache-2.0

package gpu

import (
	"log/slog"
	"strings"
	"testing"

	_ "github.com/volley-batch/volley/internal/testing/envtest"
)

func TestWarnOfSetup(t *testing.T) {
	t.Parallel()
	const sound = "dev/nvidiactl dev/nvidia-uvm sys/module/nvidia sys/module/nvidia_uvm"
	for name, c := range map[string]struct {
		files, visible string
		devices        int
		want           string
	}{
		"sound":            {files: sound, devices: 2},
		"no module":        {files: "dev/nvidiactl dev/nvidia-uvm sys/module/nvidia", devices: 1, want: `is not loaded" remedy="` + UVMRemedy},
		"no node":          {files: "dev/nvidiactl sys/module/nvidia sys/module/nvidia_uvm", devices: 1, want: "/dev/nvidia-uvm is missing"},
		"no modules shown": {files: "dev/nvidiactl dev/nvidia-uvm", devices: 1},
		"WSL":              {files: "dev/dxg", devices: 1},
		"no GPUs":          {files: "dev/nvidiactl"},
		"some are visible": {files: sound, visible: "1", devices: 2, want: "does not limit the GPUs"},
		"all are visible":  {files: sound, visible: "0,1", devices: 2},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			root := t.TempDir()
			for file := range strings.FieldsSeq(c.files) {
				write(t, root, file, "")
			}
			lookup := func(name string) (string, bool) {
				value := map[string]string{"CUDA_VISIBLE_DEVICES": c.visible}[name]
				return value, value != ""
			}
			var log strings.Builder
			warnOfSetup(newScripted(c.devices), root, lookup, slog.New(slog.NewTextHandler(&log, nil)))
			if got := log.String(); !strings.Contains(got, c.want) || strings.Count(got, "\n") != min(1, len(c.want)) {
				t.Errorf("logged %q, want %q", got, c.want)
			}
		})
	}
}
