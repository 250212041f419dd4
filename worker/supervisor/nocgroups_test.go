// SPDX-License-Identifier: Apache-2.0

package supervisor

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
)

func TestAgentLogsMissingCgroups(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	// One supervisor after the other.
	for _, reason := range []error{nil, errors.New("read-only"), nil} {
		if err := saveNoCgroups(dir, reason); err != nil {
			t.Fatal(err)
		}
		var log strings.Builder
		k := NewKeeper(KeeperConfig{Config: Config{Dir: dir}, Logger: slog.New(slog.NewTextHandler(&log, nil))})
		k.WarnOfLimits()
		k.WarnOfLimits()
		want := 0
		if reason != nil {
			want = 1
		}
		if strings.Count(log.String(), "cgroups are not usable") != want || strings.Count(log.String(), "reason=read-only") != want {
			t.Errorf("reason %v: logged %q", reason, &log)
		}
	}
}
