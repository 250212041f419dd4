// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/volley-batch/volley/internal/testing/envtest"
)

// disks are small file systems of their own, in memory, in a mount namespace that
// ends with the test, whatever ends that.
type disks struct {
	t    *testing.T
	root string // of the namespace, as seen from here
	in   []string
}

// newDisks mounts one for each directory. Without root it takes a user namespace.
func newDisks(t *testing.T, size int64, dirs ...string) *disks {
	t.Helper()
	unshare, in := []string{"--mount"}, []string{"--mount"}
	if os.Geteuid() != 0 {
		unshare, in = append(unshare, "--user", "--map-root-user"), append(in, "--user", "--preserve-credentials")
	}
	for _, d := range dirs {
		if err := os.Mkdir(d, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	script := fmt.Sprintf(`for d; do mount -t tmpfs -o size=%d,mode=0700 volley-test "$d" || exit; done; echo ready; exec cat`, size)
	cmd := exec.Command("unshare", append(append(unshare, "--propagation", "private", "sh", "-c", script, "sh"), dirs...)...)
	var errs logBuffer
	cmd.Stderr = &errs
	stdin, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		envtest.Missing(t, "unshare of util-linux is missing:", err)
	}
	t.Cleanup(func() {
		_ = stdin.Close() // cat ends
		_ = cmd.Wait()
	})
	line, err := bufio.NewReader(stdout).ReadString('\n')
	if line != "ready\n" {
		text := strings.TrimSpace(errs.String())
		if os.Geteuid() == 0 || !errors.Is(err, io.EOF) {
			t.Fatalf("mount file systems in a namespace: %v\n%s", err, text)
		}
		t.Skipf("neither root nor a user namespace in which file systems can be mounted: %s", text)
	}
	pid := fmt.Sprint(cmd.Process.Pid)
	return &disks{t, filepath.Join("/proc", pid, "root"), append([]string{"nsenter", "--target", pid}, in...)}
}

// within is a command line that runs where the disks are.
func (d *disks) within(args ...string) []string { return append(append([]string{}, d.in...), args...) }

// path of a file on a disk, as seen from here.
func (d *disks) path(name string) string { return filepath.Join(d.root, name) }

func (d *disks) free(dir string) int64 {
	d.t.Helper()
	var st syscall.Statfs_t
	if err := syscall.Statfs(d.path(dir), &st); err != nil {
		d.t.Fatal(err)
	}
	return int64(st.Bavail) * st.Bsize
}

// fill leaves so many bytes free, or less: others write as well.
func (d *disks) fill(dir string, leave int64) {
	d.t.Helper()
	f, err := os.OpenFile(d.path(filepath.Join(dir, "ballast")), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		d.t.Fatal(err)
	}
	defer f.Close()
	block := make([]byte, 64<<10)
	for {
		n := d.free(dir) - leave
		if n <= 0 {
			return
		}
		if _, err := f.Write(block[:min(n, int64(len(block)))]); err != nil && !errors.Is(err, syscall.ENOSPC) {
			d.t.Fatal(err)
		}
	}
}

// clear removes what fill has written.
func (d *disks) clear(dir string) {
	d.t.Helper()
	if err := os.Remove(d.path(filepath.Join(dir, "ballast"))); err != nil && !errors.Is(err, os.ErrNotExist) {
		d.t.Fatal(err)
	}
}
