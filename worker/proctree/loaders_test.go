// SPDX-License-Identifier: Apache-2.0

package proctree

import (
	"slices"
	"strings"
	"testing"
)

// parseTree reads lines of a program and its traits, each indented by one space more than its parent.
func parseTree(lines []string) memberTree {
	tree := memberTree{}
	path := []*member{{Process: Process{Group: 1}}}
	for i, line := range lines {
		words := strings.Fields(line)
		path = path[:len(line)-len(strings.TrimLeft(line, " "))+1]
		parent := path[len(path)-1]
		m := &member{
			Process: Process{PID: i + 1, Parent: parent.PID, Group: parent.Group, isFork: slices.Contains(words, "fork")},
			program: words[0], command: line, handlesTerm: slices.Contains(words, "TERM"), handlesSIGCHLD: slices.Contains(words, "CHLD"),
		}
		if slices.Contains(words, "setsid") {
			m.Group = m.PID
		}
		tree[m.PID] = m
		path = append(path, m)
	}
	return tree
}

func TestPlanStop(t *testing.T) {
	t.Parallel()
	const (
		trainer = "python3 TERM CHLD"
		loader  = "python3 TERM CHLD fork"
		spawned = "python3 -c from multiprocessing.spawn"
	)
	// want has a letter for each process: T is a trainer, F also gets the signal first, L last, and - never.
	for name, c := range map[string]struct {
		lines []string
		want  string
	}{
		"direct":                   {[]string{trainer, " " + loader, "  ffmpeg", " tensorboard"}, "TLLF"},
		"spawned loaders":          {[]string{trainer, " " + spawned, "  " + loader, " /v/torch/bin/torch_shm_manager"}, "TLLL"},
		"no handler of SIGTERM":    {[]string{"python3 CHLD", " " + loader}, ""},
		"a pool, and no loader":    {[]string{"python3 TERM", " python3 TERM fork"}, ""},
		"a subshell":               {[]string{"bash TERM CHLD", " bash fork"}, ""},
		"below shells":             {[]string{"bash TERM CHLD", " sh CHLD", "  " + trainer, "   " + loader, " tee"}, "FFTLF"},
		"below a script in Python": {[]string{"python3 TERM", " " + trainer, "  " + loader}, "FTL"},
		"uv run":                   {[]string{"uv TERM CHLD", " " + trainer, "  " + loader}, "LTL"},
		"rank 0 starts rank 1":     {[]string{trainer, " " + loader, " " + trainer, "  " + loader}, "TLTL"},
		"multiprocessing.spawn":    {[]string{"python3", " " + spawned + " TERM CHLD", "  " + loader}, "LTL"},
		"torchrun":                 {[]string{"sh CHLD", " python3 TERM", "  " + trainer + " setsid", "   " + loader, "  python3 TERM setsid"}, "FLTLF"},
		"timeout":                  {[]string{"sh CHLD", " timeout TERM setsid", "  " + trainer, "   " + loader}, "FLTL"},
		"a service that has left":  {[]string{trainer, " " + loader, " wandb-core TERM setsid"}, "TL-"},
	} {
		got := ""
		if plan := parseTree(c.lines).planStop(1); plan != nil {
			letters := []byte(strings.Repeat("-", len(c.lines)))
			for _, p := range plan.First {
				letters[p.PID-1] = 'F'
				if slices.Contains(plan.Trainers, p) {
					letters[p.PID-1] = 'T'
				}
			}
			for _, p := range plan.Last {
				letters[p.PID-1] = 'L'
			}
			got = string(letters)
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
