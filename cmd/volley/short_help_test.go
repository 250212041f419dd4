// SPDX-License-Identifier: Apache-2.0

package main

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/volley-batch/volley/cmd/internal/plainerror"
	"github.com/volley-batch/volley/cmd/internal/shorthelp"
	"github.com/volley-batch/volley/internal/text/render"
)

func listVisibleCommands(t *testing.T) []*cobra.Command {
	t.Helper()
	a := newApp()
	root := newRootCommand(a)
	a.dir = filepath.Join(t.TempDir(), "none") // a check of arguments may look for the newest job
	fixCompletionErrors(root)
	all := []*cobra.Command{root}
	for i := 0; i < len(all); i++ {
		all[i].SetContext(t.Context())
		for _, sub := range all[i].Commands() {
			if sub.IsAvailableCommand() {
				all = append(all, sub)
			}
		}
	}
	return all
}

func captureHelp(t *testing.T, line string) string {
	t.Helper()
	var out strings.Builder
	a := &app{out: &out, err: &out, getenv: func(string) string { return "" }}
	if status := execute(t.Context(), a, strings.Fields(line)[1:]); status != exitOK {
		t.Errorf("%s: status %d: %s", line, status, &out)
	}
	return out.String()
}

func TestShortHelpFitsOneScreen(t *testing.T) {
	t.Parallel()
	for _, cmd := range listVisibleCommands(t) {
		path := cmd.CommandPath()
		screen := captureHelp(t, path+" -h")
		lines := strings.Split(strings.TrimSpace(screen), "\n")
		if len(lines) > shorthelp.MaxLines || lines[2] != "Examples:" || !strings.Contains(lines[len(lines)-1], path+" --help") {
			t.Errorf("want one screen with examples first and --help last, got %d lines:\n%s", len(lines), screen)
		}
		if lines[3] == "  "+path && cmd.ValidateArgs(nil) != nil {
			t.Errorf("%s needs an example with arguments", path)
		}
		for _, line := range lines {
			if render.Width(line) > shorthelp.MaxColumns {
				t.Errorf("%s: too wide: %s", path, line)
			}
		}
		if missing := shorthelp.ListMissingFlags(cmd); missing != nil {
			t.Errorf("%s lacks the flags %q of its page", path, missing)
		}
		whole := captureHelp(t, path+" --help")
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			if !f.Hidden && !strings.Contains(whole, " --"+f.Name) {
				t.Errorf("%s --help lacks --%s", path, f.Name)
			}
		})
	}
	if captureHelp(t, "volley help run") != captureHelp(t, "volley run --help") {
		t.Error("`volley help run` differs from --help")
	}
}

func TestNoUsageErrorIsALibrarys(t *testing.T) {
	t.Parallel()
	raw := regexp.MustCompile(`arg\(s\)|unknown command|invalid argument|strconv|parse error|time: (invalid|unknown|missing)`)
	for _, cmd := range listVisibleCommands(t) {
		mistakes := []error{cmd.ValidateArgs(nil), cmd.ValidateArgs(strings.Fields("a b c d"))}
		own := cmd.LocalNonPersistentFlags()
		own.VisitAll(func(f *pflag.Flag) { mistakes = append(mistakes, own.Set(f.Name, `x"`)) })
		for _, err := range mistakes {
			if err != nil && cmd.HasParent() && raw.MatchString(plainerror.Describe(err)) {
				t.Errorf("%s: %s", cmd.CommandPath(), plainerror.Describe(err))
			}
		}
	}
}
