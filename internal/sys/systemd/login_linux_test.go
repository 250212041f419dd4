// SPDX-License-Identifier: Apache-2.0

package systemd

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

const (
	annSlice   = "/user.slice/user-1000.slice"
	annManager = annSlice + "/user@1000.service"
)

func putCgroupFile(t *testing.T, p place, cgroup, name, text string) {
	t.Helper()
	if err := os.MkdirAll(p.dir(cgroup), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(p.dir(cgroup), name), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestPlaceKind(t *testing.T) {
	t.Parallel()
	for cgroup, want := range map[string]placeKind{
		annSlice + "/session-3.scope":                                      inSession,
		annManager + "/tmux-spawn-1.scope":                                 inTerminal,
		annManager + "/app.slice/app-org.gnome.Terminal.slice/vte-1.scope": inTerminal,
		annManager + "/app.slice/volley-login-7-1.scope/main":              inLoginScope,
		annManager + "/app.slice/volley-login-7-1.scope/volley-node/1":     elsewhere,
		annManager + "/app.slice/nightly.service":                          elsewhere,
		annManager + "/user.slice/libpod-1.scope/user.slice/inner.scope":   elsewhere,
		"/user.slice/user-1001.slice/session-3.scope":                      elsewhere, // after su or sudo
		"/system.slice/slurmstepd.scope/job_7/step_0/user/task_0":          elsewhere,
		"/system.slice/cron.service":                                       elsewhere,
		"/":                                                                elsewhere,
		"":                                                                 elsewhere,
	} {
		if got := (place{uid: 1000, cgroup: cgroup}).kind(); got != want {
			t.Errorf("%q is of kind %d; want %d", cgroup, got, want)
		}
	}
}

func TestMayLeave(t *testing.T) {
	t.Parallel()
	const session = annSlice + "/session-3.scope"
	const terminal = annManager + "/batch.slice/run-1.scope"
	for _, tt := range []struct{ cgroup, changed, file, text, wantErr string }{
		{session, session, "cpu.max", "max 100000\n", ""},
		{session, annSlice, "memory.max", "1000\n", ""}, // it holds for the scope too
		{terminal, annManager, "memory.max", "1000\n", ""},
		{session, session, "memory.max", "1000\n", "session-3.scope has a limit in memory.max"},
		{terminal, annManager + "/batch.slice", "cpuset.cpus", "0-3\n", "batch.slice has a limit in cpuset.cpus"},
		{session, annManager, "cgroup.controllers", "pids\n", "no systemd that may limit memory"},
		{"/system.slice/cron.service", session, "cpu.max", "max 100000\n", "not in a login"},
	} {
		p := place{root: t.TempDir(), uid: 1000, cgroup: tt.cgroup}
		putCgroupFile(t, p, annManager, "cgroup.controllers", "memory pids\n")
		putCgroupFile(t, p, tt.changed, tt.file, tt.text)
		err := p.checkMayLeave()
		if (err == nil) != (tt.wantErr == "") || !strings.Contains(fmt.Sprint(err), tt.wantErr) {
			t.Errorf("%+v: %v", tt, err)
		}
	}
}

// TestChildSharesLoginScope: in a scope of its own, nothing would hold the session for it.
func TestChildSharesLoginScope(t *testing.T) {
	t.Parallel()
	const scope = annManager + "/app.slice/volley-login-7-1.scope"
	p := place{root: t.TempDir(), uid: 1000, cgroup: scope + "/main"}
	if dir, err := leaveLogin(t.Context(), p); err != nil || dir != p.dir(scope) {
		t.Errorf("directory %q, %v; want that of %s", dir, err, scope)
	}
}

func TestIsForeign(t *testing.T) {
	t.Parallel()
	if isForeign(strconv.Itoa(os.Getpid())) || !isForeign(strconv.Itoa(os.Getppid())) {
		t.Error("only this process and its descendants may be moved")
	}
}
