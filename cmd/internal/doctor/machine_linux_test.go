// SPDX-License-Identifier: Apache-2.0

package doctor

import (
	"errors"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/worker/runner"
)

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
