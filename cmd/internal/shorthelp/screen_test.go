// SPDX-License-Identifier: Apache-2.0

package shorthelp

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/internal/text/render"
)

func TestIsWanted(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]bool{"run -h": true, "run -vh": true, "run -h -- a --help": true, "run --help": false, "-h --help": false, "": false} {
		if got := IsWanted(strings.Fields(line)); got != want {
			t.Errorf("%q: got %t", line, got)
		}
	}
}

func TestCommandWithoutAPage(t *testing.T) {
	t.Parallel()
	cmd := &cobra.Command{Use: "paint JOB", Short: "Paint a job", Example: "  volley paint " + strings.Repeat("3", MaxColumns) + "\n  volley paint 3"}
	(&cobra.Command{Use: "volley"}).AddCommand(cmd)
	cmd.Flags().StringP("colour", "c", "", "the `name` of a colour; "+strings.Repeat("detail ", 10))
	cmd.Flags().Bool("wet", false, strings.Repeat("very ", 16)+"wet")
	want := `Paint a job

Examples:
  volley paint 3

Usage: volley paint JOB

Flags:
  -c, --colour NAME  the name of a colour
      --wet          very very very very very very very very very very very very very very very very
                     wet
` + "\n`volley paint --help` has the details and all flags.\n"
	if diff := cmp.Diff(want, Format(cmd, render.Style{})); diff != "" {
		t.Error(diff)
	}
}
