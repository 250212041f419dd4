// SPDX-License-Identifier: Apache-2.0

package soak

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/volley-batch/volley/internal/testing/netns"
	"github.com/volley-batch/volley/internal/testing/waittest"
)

// Machines see the test's directory here, since sandboxed tasks have their own /tmp.
const (
	inside     = "/mnt"
	volleyPath = inside + "/volley"
)

// machine is a node with a server, or that of a user. Any goroutine may run commands on it.
type machine struct {
	*netns.Node
	t          *testing.T
	dir        string // the test's directory, from outside
	serverArgs []string
	serverPID  int
	commands   atomic.Int64
}

func (m *machine) dataDir() string  { return inside + "/data/" + m.Name() }
func (m *machine) endpoint() string { return m.Addr().String() + ":7480" }

func (m *machine) startProgram(log string, args []string) (int, error) {
	home := inside + "/home/" + m.Name()
	env := []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin:" + inside, "HOME=" + home, "XDG_CONFIG_HOME=" + home, "AWS_EC2_METADATA_DISABLED=true"}
	return m.Start(netns.Proc{Args: args, Env: env, Dir: inside + "/project", Log: inside + "/log/" + log})
}

// runProgram returns what a program has printed. An exit status other than 0 is an error.
func (m *machine) runProgram(args ...string) (string, error) {
	log := fmt.Sprint(m.Name(), "-", m.commands.Add(1))
	pid, err := m.startProgram(log, args)
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(m.t.Context(), waittest.Patience)
	defer cancel()
	defer context.AfterFunc(ctx, func() { _ = m.Signal(pid, syscall.SIGKILL) })()
	status, err := m.Wait(pid)
	if err != nil {
		return "", err
	}
	path := filepath.Join(m.dir, "log", log)
	out, err := os.ReadFile(path)
	if err != nil {
		return "", err
	}
	if status != 0 {
		return "", fmt.Errorf("%s: %q: exit status %d: %s", m.Name(), args, status, out)
	}
	return strings.TrimSpace(string(out)), os.Remove(path)
}

func (m *machine) runShell(line string) (string, error) { return m.runProgram("/bin/sh", "-ec", line) }

// repeatUntilDone repeats a shell line that may fail while a server starts or a leader is elected.
func (m *machine) repeatUntilDone(format string, args ...any) (out string) {
	m.t.Helper()
	line := fmt.Sprintf(format, args...)
	var err error
	defer func() {
		if err != nil {
			m.t.Log(err)
		}
	}()
	waittest.Until(m.t, line, func() bool {
		out, err = m.runShell(line)
		return err == nil
	})
	return out
}

func (m *machine) startServer(more ...string) {
	m.t.Helper()
	pid, err := m.startProgram(m.Name(), append(append([]string{volleyPath}, m.serverArgs...), more...))
	must(m.t, err)
	m.serverPID = pid
}

// cutPower kills all processes of the machine.
func (m *machine) cutPower() {
	m.t.Helper()
	must(m.t, m.SignalAll(syscall.SIGKILL))
	_, err := m.Wait(m.serverPID)
	must(m.t, err)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
