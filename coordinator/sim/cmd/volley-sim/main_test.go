// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"context"
	"strings"
	"testing"
)

func TestRun(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		args string
		code int
		want string
	}{
		{"-seeds 2", 0, "2 seeds: {Events:"},
		{"-seed 3 -coordinators 1", 0, "1 seeds: {Events:"},
		{"-seeds 200 -bug ack-early", 1, "-bug ack-early"},
		{"-seeds 1 -scenario kill-leader", 0, "1 seeds: {Events:"},
		{"-seeds 200 -bug orphans-run -scenario agent-gone", 1, "-scenario agent-gone -bug orphans-run"},
		{"-scenario tea", 2, "there is no scenario \"tea\", there are: kill-leader, "},
		{"-bug tea", 2, "there is no bug \"tea\""},
		{"-coordinators 2", 2, "want 0, 1 or 3"},
		{"-nonsense", 2, "nonsense"},
	} {
		t.Run(tt.args, func(t *testing.T) {
			t.Parallel()
			var out, errs bytes.Buffer
			code := run(t.Context(), strings.Fields(tt.args), &out, &errs)
			if all := out.String() + errs.String(); code != tt.code || !strings.Contains(all, tt.want) {
				t.Errorf("exit %d, want %d and %q:\n%s", code, tt.code, tt.want, all)
			}
		})
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	var out bytes.Buffer
	if code := run(ctx, []string{"-seeds", "5"}, &out, &out); code != 130 {
		t.Errorf("interrupted: exit %d\n%s", code, out.String())
	}
}

// TestReplay: the command that a failure names fails in the same way.
func TestReplay(t *testing.T) {
	t.Parallel()
	var out, again, progress bytes.Buffer
	if code := run(t.Context(), []string{"-seeds", "200", "-bug", "ack-early"}, &out, &progress); code != 1 {
		t.Fatalf("exit %d", code)
	}
	_, command, ok := strings.Cut(out.String(), "replay: go run ./coordinator/sim/cmd/volley-sim ")
	if !ok {
		t.Fatalf("no command: %s", out.String())
	}
	if code := run(t.Context(), strings.Fields(command), &again, &progress); code != 1 {
		t.Fatalf("exit %d", code)
	}
	what := func(s string) string {
		_, s, _ = strings.Cut(s, "\n")
		s, _, _ = strings.Cut(s, "\n")
		return s
	}
	if !strings.HasSuffix(out.String(), strings.TrimSpace(command)+"\n") || what(out.String()) != what(again.String()) {
		t.Errorf("first:\n%s\nthen:\n%s", what(out.String()), what(again.String()))
	}
}
