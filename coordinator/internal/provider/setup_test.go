// SPDX-License-Identifier: Apache-2.0

//test:norace

package provider

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	_ "github.com/volley-batch/volley/internal/testing/envtest"
)

func TestSetupScript(t *testing.T) {
	t.Parallel()
	for setup, want := range map[string]string{
		"# only a comment":                        "PATH",
		"cd /; cat; local_only=1":                 "PATH",
		"eval 'export NEW=\"100% *\" SAME=other'": "NEW PATH SAME",
		"true\r\n export SAME=1\r\n":              "PATH SAME",
		"export LINES_OF='a b\nc d=e'":            "LINES_OF PATH",
		"PATH=/nowhere":                           "PATH",
	} {
		for _, shell := range []string{"sh", "bash"} {
			cmd := exec.CommandContext(t.Context(), shell, "-euc", SetupScript(setup)+`read -r token; echo "$token:$VOLLEY_TASK_ENV"`)
			cmd.Env = []string{"PATH=/usr/bin:/bin", "SAME=1", "AWS_SECRET_ACCESS_KEY=[a]*\\\nb"}
			cmd.Stdin = strings.NewReader("token\n")
			out, err := cmd.CombinedOutput()
			names, hasToken := strings.CutPrefix(string(out), "token:")
			if got := slices.Compact(slices.Sorted(strings.FieldsSeq(names))); err != nil || !hasToken || strings.Join(got, " ") != want {
				t.Errorf("%s, %q: %q, %v; want %s", shell, setup, out, err, want)
			}
		}
	}
}

func TestFailedSetupStartsNoWorker(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		shell, setup string
		fails        bool
	}{
		{"sh", "no-conda activate ml", true},
		{"bash", ". ./missing\nexport A=1", true},
		{"bash", "false && true", true},
		{"sh", "cat missing | sh", true},
		{"bash", "cat missing | sh\nexport A=1", true},
		{"bash", "false || true", false},
		{"bash", "module() { false; true; }; module", false},
		{"bash", "echo 'false; true' >profile; . ./profile", false},
	} {
		cmd := exec.CommandContext(t.Context(), tt.shell, "-c", SetupScript(tt.setup)+"echo worker")
		cmd.Dir = t.TempDir()
		out, err := cmd.CombinedOutput()
		if (err != nil) != tt.fails || strings.Contains(string(out), "--setup has failed") != tt.fails {
			t.Errorf("%s, %q: %q, %v", tt.shell, tt.setup, out, err)
		}
	}
}
