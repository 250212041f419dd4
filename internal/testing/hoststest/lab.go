// SPDX-License-Identifier: Apache-2.0

package hoststest

import (
	_ "embed" // for the script
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"

	"github.com/volley-batch/volley/internal/testing/envtest"
)

//go:embed hosts.py
var script string

// Lab is the hosts of one test. It is safe for concurrent use.
type Lab struct {
	// Dir is a folder on this machine, with a path that is short enough for sockets.
	Dir string
	// Env puts an `ssh` on the PATH that knows the hosts. All other names refuse connections.
	Env []string
	// DebianEnv is Env with only Debian's programs, so that this machine has the same Python and compiler as the hosts.
	DebianEnv []string
	// SSHConfig is an empty file that stands for ~/.ssh/config. Its settings win.
	SSHConfig string

	t       testing.TB
	mu      sync.Mutex // held from a call until its answer
	calls   *json.Encoder
	answers *json.Decoder
}

// New returns a lab without hosts. Where it cannot run, it ends the test with [envtest.Missing].
func New(t testing.TB) *Lab {
	t.Helper()
	envtest.RefuseQuickTier(t, "root and sshd")
	cmd := exec.Command("python3", "-I", "-c", script)
	cmd.Stderr = t.Output()
	stdin, inErr := cmd.StdinPipe()
	stdout, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := errors.Join(stdin.Close(), cmd.Wait()); err != nil {
			t.Errorf("end the hosts: %v", err)
		}
	})
	l := &Lab{t: t, calls: json.NewEncoder(stdin), answers: json.NewDecoder(stdout)}
	var greeting struct{ Missing, Dir, Path string }
	if err := l.answers.Decode(&greeting); err != nil {
		t.Fatalf("start hosts.py: %v", err)
	}
	if greeting.Missing != "" {
		envtest.Missing(t, greeting.Missing)
	}
	l.Dir, l.Env, l.SSHConfig = greeting.Dir, []string{"PATH=" + greeting.Path}, greeting.Dir+"/ssh_config"
	l.DebianEnv = []string{"PATH=" + l.Dir + "/bin:/usr/bin:/bin"}
	return l
}

// AddHost starts a host.
func (l *Lab) AddHost(name string) *Host {
	call[any](l.Host(name), "add_host")
	return l.Host(name)
}

// AddHostSharingHome starts a host that has the /home of another, as over NFS.
func (l *Lab) AddHostSharingHome(name string, other *Host) *Host {
	call[any](l.Host(name), "add_host", other.Name)
	return l.Host(name)
}

// AddSlurm starts a login node, which it returns, and the nodes n1 and n2 with two CPUs each. The three share
// only /home. The partitions are main, the default, with four hours, and short with ten minutes.
// Settings are further lines of slurm.conf, such as "NodeName=DEFAULT CPUs=8".
func (l *Lab) AddSlurm(login string, settings ...string) *Host {
	l.t.Helper()
	if _, err := os.Stat("/usr/sbin/slurmd"); err != nil {
		envtest.Missing(l.t, "it needs Slurm (make deps)")
	}
	call[any](l.Host(login), "add_slurm", strings.Join(settings, "\n"))
	return l.Host(login)
}

// Host returns a host that was started, such as a node of Slurm.
func (l *Lab) Host(name string) *Host { return &Host{Name: name, lab: l} }

// call calls a method of hosts.py, which prints its own errors.
func call[Answer any](h *Host, method string, args ...any) (answer Answer) {
	l := h.lab
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := errors.Join(l.calls.Encode(append([]any{method, h.Name}, args...)), l.answers.Decode(&answer)); err != nil {
		l.t.Fatalf("%s of %s: %v", method, h.Name, err)
	}
	return answer
}
