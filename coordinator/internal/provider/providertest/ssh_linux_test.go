// SPDX-License-Identifier: Apache-2.0

package providertest

import (
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/volley-batch/volley/coordinator/internal/provider"
	"github.com/volley-batch/volley/coordinator/internal/provider/ssh"
	"github.com/volley-batch/volley/internal/testing/hoststest"
	"github.com/volley-batch/volley/internal/testing/porttest"
	"github.com/volley-batch/volley/internal/testing/waittest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func sshSettings(hosts string, options ...string) *volleyv1.Provider {
	return &volleyv1.Provider{Kind: &volleyv1.Provider_Ssh{Ssh: &volleyv1.SshProvider{Hosts: strings.Fields(hosts), Options: options}}}
}

// serveName stands in for a coordinator.
func serveName(t *testing.T, name string) string {
	l := porttest.Listen(t)
	t.Cleanup(func() { l.Close() })
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			fmt.Fprint(conn, name)
			conn.Close()
		}
	}()
	return l.Addr().String()
}

func awaitTunnel(t *testing.T, host *hoststest.Host, socket, name string) {
	t.Helper()
	waittest.Until(t, "a tunnel to "+name, func() bool {
		session, _ := os.Readlink(socket) // without it, the dial fails
		conn, err := net.Dial("unix", host.Path(session))
		if err != nil {
			return false
		}
		defer conn.Close()
		got, _ := io.ReadAll(conn)
		return string(got) == name
	})
}

func TestSSH(t *testing.T) {
	// The hosts share a home and greet noisily, and gpu2 is behind gpu1.
	lab := hoststest.New(t)
	t.Setenv("PATH", lab.Dir+"/bin:"+os.Getenv("PATH"))
	gpu1 := lab.AddHost("gpu1")
	gpu2 := lab.AddHostSharingHome("gpu2", gpu1)
	gpu1.WriteFile(hoststest.Home+"/.bashrc", `printf Welcome; echo "stty: not a terminal" >&2`)
	must(t, os.WriteFile(lab.SSHConfig, []byte("Host gpu2\nProxyJump gpu1\nHostName gpu2\nPort 22\n"), 0o600))
	// The suite goes through the user's open masters, without which it could not log in.
	control := "-oControlPath=" + lab.Dir + "/master-%n"
	for _, host := range []string{"gpu1", "gpu2"} {
		must(t, exec.Command("ssh", control, "-MNf", host).Run())
		t.Cleanup(func() { must(t, exec.Command("ssh", control, "-O", "exit", host).Run()) })
	}
	b := newBackend(t, ssh.New, sshSettings("dead gpu1 gpu2", control, "-oPubkeyAuthentication=no"), sshSettings("gpu1", "-oHostKeyAlias=unknown"))
	b.Addr = serveName(t, "first")
	Run(t, b)
	t.Run("last lines", b.testLastLines)
	if copies, _ := filepath.Glob(gpu2.Path(hoststest.Home + "/.cache/volley/bin/*/volley*")); len(copies) != 1 {
		t.Errorf("the shared home has %v", copies)
	}

	t.Run("dead host", func(t *testing.T) {
		p := b.Open(t, "one", "pool")
		_, err := p.Start(t.Context(), NewRequest(t, p, 2))
		wantError(t, err, provider.ErrNoCapacity, "Connection refused")
		if size := NewRequest(t, p, 0).Launch.GetOffer().GetSize(); size.GetCpuMilli() != int64(runtime.NumCPU())*1000 || size.GetMemoryBytes() < 1<<28 {
			t.Errorf("size %v", size)
		}
	})

	t.Run("tunnel", func(t *testing.T) {
		b := newBackend(t, ssh.New, sshSettings("gpu2"), nil)
		b.Addr = serveName(t, "first")
		p := b.Open(t, "one", "pool")
		id := b.Start(t, p, NewRequest(t, p, 0)).LaunchID
		worker := workersOf(id)
		_, rest, _ := strings.Cut(fmt.Sprint(worker), "unix:")
		socket := gpu2.Path(strings.Fields(rest)[0])
		awaitTunnel(t, gpu2, socket, "first")
		session, err := os.Readlink(socket)
		must(t, err)
		killProcesses(hoststest.Processes("-R" + session))
		waittest.Until(t, "another session", func() bool { now, _ := os.Readlink(socket); return now != session })
		awaitTunnel(t, gpu2, socket, "first")

		b.Addr = serveName(t, "second")
		successor := b.Open(t, "one", "pool")
		Find(t, successor, id)
		awaitTunnel(t, gpu2, socket, "second")
		must(t, successor.Close())
		awaitTunnel(t, gpu2, socket, "first")
		if !maps.Equal(worker, workersOf(id)) {
			t.Error("the worker has not lasted")
		}
		b.End(t, p, id)
		waittest.Until(t, "a clean /tmp", func() bool {
			left, _ := filepath.Glob(strings.TrimSuffix(filepath.Dir(socket), id) + "*")
			return left == nil
		})
	})

	t.Run("old glibc", func(t *testing.T) {
		b.Settings.GetSsh().Hosts = []string{"gpu1"}
		writeProgram(t, b.Settings.GetBinary(), "#!/bin/sh\ncase $0 in */.cache/*) echo 'GLIBC_2.34 not found' >&2; exit 1;; esac\necho volley v1.2.3 go\n")
		p := b.Open(t, "one", "pool")
		const installed = hoststest.Home + "/.local/bin/volley"
		gpu1.WriteFile(installed, "#!/bin/sh\necho volley v1.2 go\n")
		wantError(t, p.Try(t.Context(), NewRequest(t, p, 0)), provider.ErrSettings, "GLIBC_2.34 not found): give --binary")
		gpu1.WriteFile(installed, fakeWorker)
		b.End(t, p, b.Start(t, p, NewRequest(t, p, 0)).LaunchID)
	})
}

func TestSSHHostNames(t *testing.T) {
	for hosts, valid := range map[string]bool{"a.b me@corp@c:22 ::1 me@[::1]:22": true, "": false, "a a": false, "-v": false, "a:b": false} {
		if _, err := ssh.New(provider.Config{Settings: sshSettings(hosts)}); (err == nil) != valid {
			t.Errorf("%q: %v", hosts, err)
		}
	}
}
