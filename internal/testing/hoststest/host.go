// SPDX-License-Identifier: Apache-2.0

package hoststest

import (
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/volley-batch/volley/internal/testing/waittest"
)

// The account that ssh logs in to.
const (
	User = "lab"
	Home = "/home/lab"
)

// Host is a machine of a Lab. A method that fails ends the lab's test.
type Host struct {
	Name string
	lab  *Lab
}

// Addr returns the IP address at which other hosts reach it.
func (h *Host) Addr() string { return call[string](h, "address") }

// SSHPort returns the loopback port of this machine that leads to its sshd.
func (h *Host) SSHPort() int { return call[int](h, "ssh_port") }

// SharePort makes a test's server on a loopback port of this machine answer at the same address on the host.
func (h *Host) SharePort(port int) { call[any](h, "share_port", port) }

// Path returns where the test finds an absolute path of the host. Absolute links in it lead to this machine.
func (h *Host) Path(path string) string { return call[string](h, "path", path) }

// Command runs as the user in its home, with the variables of a login. It does not use the network.
func (h *Host) Command(args ...string) *exec.Cmd { return h.enter("enter_as_user", args) }

// CommandAsRoot keeps the variables that it is started with.
func (h *Host) CommandAsRoot(args ...string) *exec.Cmd { return h.enter("enter_as_root", args) }

func (h *Host) enter(method string, args []string) *exec.Cmd {
	line := append(call[[]string](h, method), args...)
	return waittest.Command(h.lab.t, line[0], line[1:]...)
}

// Run runs a script with `bash -e` as the user, and returns its standard output.
func (h *Host) Run(script string) string {
	h.lab.t.Helper()
	return h.outputOf(h.Command("bash", "-ec", script))
}

// RunAsRoot is Run for root.
func (h *Host) RunAsRoot(script string) string {
	h.lab.t.Helper()
	return h.outputOf(h.CommandAsRoot("/usr/bin/env", "-i", "PATH=/usr/sbin:/usr/bin:/sbin:/bin", "bash", "-ec", script))
}

func (h *Host) outputOf(cmd *exec.Cmd) string {
	h.lab.t.Helper()
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		h.lab.t.Fatalf("on %s: %s: %v\n%s%s", h.Name, cmd.Args[len(cmd.Args)-1], err, out, &stderr)
	}
	return string(out)
}

// WriteFile writes an executable file and its folders. Below Home they are the user's, and elsewhere root's.
func (h *Host) WriteFile(path, content string) {
	h.lab.t.Helper()
	h.copyTo(path, strings.NewReader(content))
}

// Install puts a program of this machine on the host's PATH. The file is in /home, where Slurm's nodes see it too.
func (h *Host) Install(program string) {
	h.lab.t.Helper()
	file, err := os.Open(program)
	if err != nil {
		h.lab.t.Fatal(err)
	}
	defer file.Close()
	h.copyTo("/home/software/"+filepath.Base(program), file)
	h.RunAsRoot("ln -sf /home/software/* /usr/local/bin")
}

// InstallPython makes the installation behind a Python of this machine the host's python3, without its packages.
func (h *Host) InstallPython(python string) {
	h.lab.t.Helper()
	prefix := strings.TrimSpace(h.outputOf(waittest.Command(h.lab.t, python, "-c", "import os, sys; print(os.path.realpath(sys.base_prefix))")))
	if prefix == "/usr" {
		return
	}
	const copyFiles = `mkdir -p "$1"; cd "$0"; tar -c --exclude='site-packages/*' bin/python* lib | tar -x -C "$1"`
	h.outputOf(waittest.Command(h.lab.t, "sh", "-ec", copyFiles, prefix, h.Path(prefix)))
	if prefix != "/usr/local" {
		h.outputOf(h.CommandAsRoot("/bin/ln", "-s", prefix+"/bin/python3", "/usr/local/bin/python3"))
	}
}

// HideSlurm makes the commands of Slurm unusable, which the host has from this machine.
func (h *Host) HideSlurm() {
	h.lab.t.Helper()
	h.RunAsRoot("cd /usr/bin; for name in sbatch srun squeue sacct scancel sinfo scontrol; do [ ! -e $name ] || mount --bind /dev/null $name; done")
}

func (h *Host) copyTo(path string, content io.Reader) {
	h.lab.t.Helper()
	command := h.CommandAsRoot
	if strings.HasPrefix(path, Home+"/") {
		command = h.Command
	}
	cmd := command("/bin/sh", "-ec", `mkdir -p "${0%/*}/"; cat >"$0"; chmod 755 "$0"`, path)
	cmd.Stdin = content
	h.outputOf(cmd)
}

// BytesReceived counts all packets so far, with their headers, from this machine and from other hosts.
func (h *Host) BytesReceived() int64 { return call[int64](h, "bytes_received") }

// Cut ends the connections from this machine, and closes new ones until Restore.
func (h *Host) Cut() { call[any](h, "cut") }

// Restore undoes Cut.
func (h *Host) Restore() { call[any](h, "restore") }

// CutAfter ends the connections from this machine once, when it has sent so many more bytes.
func (h *Host) CutAfter(bytes int64) { call[any](h, "cut_after", bytes) }

// Isolate parts the host from the other hosts.
func (h *Host) Isolate() { call[any](h, "isolate") }

// Reboot kills all processes, empties /tmp and /run, and returns when sshd listens again. The boot id changes.
func (h *Host) Reboot() { call[any](h, "reboot") }

// LimitDisk mounts an empty disk on a folder that exists or that the user can make. A second call resizes the disk.
func (h *Host) LimitDisk(path string, bytes int64) { call[any](h, "limit_disk", path, bytes) }

// Processes is the function [Processes] for this host. The ids are those of this machine.
func (h *Host) Processes(text string) map[int]string {
	own, found := call[string](h, "pid_namespace"), Processes(text)
	maps.DeleteFunc(found, func(pid int, _ string) bool {
		namespace, _ := os.Readlink(fmt.Sprintf("/proc/%d/ns/pid", pid)) // it may have ended
		return namespace != own
	})
	return found
}
