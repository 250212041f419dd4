// SPDX-License-Identifier: Apache-2.0

package hoststest

import (
	"bufio"
	_ "embed" // for the script
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/testing/envtest"
	"github.com/volley-batch/volley/internal/testing/porttest"
)

//go:embed testbed.sh
var script string

// Testbed is running servers.
type Testbed struct {
	// Dir has their files, and the hosts' home and tmp.
	Dir string
	// Env leads `ssh` or Slurm's commands to them.
	Env []string
}

// Start starts "ssh" or "slurm". Where it cannot run, it ends the test with [envtest.Missing].
func Start(t *testing.T, kind string) *Testbed {
	t.Helper()
	server := map[string]string{"ssh": "/usr/sbin/sshd", "slurm": "/usr/sbin/slurmd"}[kind]
	if _, err := os.Stat(server); err != nil || kind == "slurm" && os.Getuid() != 0 {
		envtest.Missing(t, "it needs "+server+" (make deps), and for Slurm root")
	}
	dir, err := os.MkdirTemp("", kind) // t.TempDir is too long for sockets, and closed to the users of tasks
	if err := errors.Join(err, os.Chmod(dir, 0o755)); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("bash", "-c", script, "testbed", kind, dir)
	for range 3 {
		cmd.Args = append(cmd.Args, strings.TrimPrefix(porttest.Addr(t), "127.0.0.1:"))
	}
	cmd.Stderr = t.Output()
	stdin, inErr := cmd.StdinPipe()
	stdout, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := errors.Join(stdin.Close(), cmd.Wait(), os.RemoveAll(dir)); err != nil {
			t.Errorf("end %s: %v", kind, err)
		}
	})
	bed := &Testbed{Dir: dir}
	for lines := bufio.NewScanner(stdout); lines.Scan() && lines.Text() != ""; {
		bed.Env = append(bed.Env, lines.Text())
	}
	if bed.Env == nil {
		t.Fatalf("%s has not started", kind)
	}
	return bed
}

// Processes returns the command lines that contain a text, by process id. Linux only.
func Processes(text string) map[int]string {
	found := map[int]string{}
	paths, _ := filepath.Glob("/proc/[0-9]*/cmdline") // the pattern is valid
	for _, path := range paths {
		data, _ := os.ReadFile(path) // it may have ended
		if line := strings.ReplaceAll(string(data), "\x00", " "); strings.Contains(line, text) {
			pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(path)))
			found[pid] = line
		}
	}
	return found
}
