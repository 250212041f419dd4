// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/volley-batch/volley/internal/testing/porttest"
	"github.com/volley-batch/volley/internal/testing/waittest"
)

// TestUnseenGPUsGetAWarning runs each command that has a worker on a made-up PCI bus with a GPU.
func TestUnseenGPUsGetAWarning(t *testing.T) {
	t.Parallel()
	const script = `mount -t tmpfs volley-test /sys/bus && gpu=/sys/bus/pci/devices/0000:01:00.0 && mkdir -p $gpu &&
		echo 0x10de > $gpu/vendor && echo 0x030200 > $gpu/class && unset CUDA_VISIBLE_DEVICES && exec "$@"`
	unshare := []string{"--mount", "--user", "--map-root-user", "sh", "-c", script, "sh"}
	if out, err := exec.Command("unshare", append(unshare, "true")...).CombinedOutput(); err != nil {
		t.Skipf("no user namespace in which file systems can be mounted: %v %s", err, out)
	}
	for _, args := range [][]string{
		{"run", "--", "true"},
		{"dev", "--listen", porttest.Addr(t)},
		{"worker", "--notices", "none", "--task-user", "none", "--http", "off", "--data", "data", "--coordinator", porttest.Addr(t)},
	} {
		t.Run(args[0], func(t *testing.T) {
			t.Parallel()
			var stderr logBuffer
			cmd := waittest.Command(t, "unshare", slices.Concat(unshare, []string{volley}, args)...)
			cmd.Dir, cmd.Stderr = t.TempDir(), &stderr
			cmd.Env = append(os.Environ(), "XDG_CONFIG_HOME="+filepath.Join(cmd.Dir, "config"), "VOLLEY_ADDR=")
			if err := cmd.Start(); err != nil {
				t.Fatal(err)
			}
			defer func() {
				_ = cmd.Process.Signal(syscall.SIGTERM) // it may have ended
				_ = cmd.Wait()
				t.Log(stderr.String())
			}()
			waittest.Until(t, "the warning", func() bool { return strings.Contains(stderr.String(), "that Volley cannot see") })
		})
	}
}
