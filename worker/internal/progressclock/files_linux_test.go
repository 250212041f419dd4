// SPDX-License-Identifier: Apache-2.0

package progressclock

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/volley-batch/volley/worker/proctree"
)

func TestOnlyFilesOpenForWritingCount(t *testing.T) {
	t.Parallel()
	for mode, want := range map[int]bool{os.O_RDONLY: false, os.O_WRONLY: true} {
		file, err := os.OpenFile(filepath.Join(t.TempDir(), "model"), os.O_CREATE|mode, 0o600)
		if err != nil {
			t.Fatal(err)
		}
		cmd := exec.CommandContext(t.Context(), "sleep", "1000")
		cmd.ExtraFiles = []*os.File{file}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = cmd.Wait() })
		file.Close()
		var stamp fileStamp
		stamp.addOpenFiles(proctree.Process{PID: cmd.Process.Pid})
		if got := stamp.sum != 0; got != want {
			t.Errorf("a file with mode %d counts: %v", mode, got)
		}
	}
}
