// SPDX-License-Identifier: Apache-2.0

package doctor

import (
	"errors"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/worker/runner"
)

func TestCgroupDirectory(t *testing.T) {
	t.Parallel()
	const v2 = "30 25 0:26 / /sys/fs/cgroup rw,nosuid shared:9 - cgroup2 cgroup2 rw\n"
	const v1 = "31 25 0:27 / /sys/fs/cgroup/memory rw,nosuid shared:9 - cgroup cgroup rw,memory\n"
	for name, tt := range map[string]struct {
		mounts, self string
		want         string
		old          string
	}{
		"unified": {v2, "0::/user.slice/a.scope\n", "/sys/fs/cgroup/user.slice/a.scope", ""},
		"root":    {v2, "0::/\n", "/sys/fs/cgroup", ""},
		"old":     {v1, "4:memory:/docker/1\n", "", "/sys/fs/cgroup/memory/docker/1"},
		"hybrid":  {v1 + v2, "4:memory:/docker/1\n0::/x\n", "/sys/fs/cgroup/x", "/sys/fs/cgroup/memory/docker/1"},
		"none":    {"", "", "", ""},
		"garbage": {"a - cgroup2 x\n - \n", "0:", "", ""},
	} {
		if got := cgroup2([]byte(tt.mounts), []byte(tt.self)); got != tt.want {
			t.Errorf("%s: %q, want %q", name, got, tt.want)
		}
		if got := cgroup1([]byte(tt.mounts), []byte(tt.self)); got != tt.old {
			t.Errorf("%s: version 1 %q, want %q", name, got, tt.old)
		}
	}
}

func TestCapable(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]bool{
		"Name:\tx\nCapEff:\t000001ffffffffff\n": true,
		"CapEff:\t0000000000200000\n":           true,
		"CapEff:\t0000000000100000\n":           false,
		"CapEff:\tnonsense\n":                   false,
		"":                                      false,
	} {
		if got := hasCapability([]byte(text), unix.CAP_SYS_ADMIN); got != want {
			t.Errorf("%q: %v", text, got)
		}
	}
}

func TestLockedMemory(t *testing.T) {
	t.Parallel()
	var low, unlimited Report
	checkLockedMemory(&low, 8<<20)
	expect(t, low, Warn, "locked memory", "8192 KiB")
	wantKind(t, low, finding.SystemLimitLow)
	checkLockedMemory(&unlimited, 1<<64-1)
	expect(t, unlimited, OK, "locked memory", "unlimited")
}

func TestCgroups(t *testing.T) {
	t.Parallel()
	var own, login, none Report
	checkCgroups(&own, runner.Probe{Cgroups: "cgroup1"})
	expect(t, own, OK, "cgroup", "version 1, writable")
	checkCgroups(&login, runner.Probe{Cgroups: "cgroup2", InLoginScope: true})
	expect(t, login, OK, "cgroup", "scope of your systemd")
	checkCgroups(&none, runner.Probe{NoCgroups: errors.New("shared with a shell"), NoLoginScope: errors.New("no systemd")})
	expect(t, none, Warn, "cgroup", "only sampled, and cpu is not limited: no systemd; shared with a shell")
	wantKind(t, none, finding.TaskIsolationLimited)
}
