// SPDX-License-Identifier: Apache-2.0

package proctree

import (
	"slices"
	"strings"
	"syscall"
	"testing"
)

// parseTree reads lines of a program and its traits, each indented by one space more than its parent.
// <a and >a are the ends of a pipe, and @a is the name of a thread.
func parseTree(lines []string) memberTree {
	signals := map[string]syscall.Signal{
		"TERM": syscall.SIGTERM, "CHLD": syscall.SIGCHLD, "SEGV": syscall.SIGSEGV, "BUS": syscall.SIGBUS, "FPE": syscall.SIGFPE, "ABRT": syscall.SIGABRT,
	}
	tree := memberTree{}
	path := []*member{{Process: Process{Group: 1}}}
	for i, line := range lines {
		words := strings.Fields(line)
		path = path[:len(line)-len(strings.TrimLeft(line, " "))+1]
		parent := path[len(path)-1]
		m := &member{
			Process: Process{PID: i + 1, Parent: parent.PID, Group: parent.Group, isFork: slices.Contains(words, "fork")},
			program: words[0], command: line,
		}
		for _, word := range words {
			if sig, isSignal := signals[word]; isSignal {
				m.handlers |= 1 << (sig - 1)
			}
			switch word[0] {
			case '<':
				m.input = word[1:]
			case '>':
				m.outputs = append(m.outputs, word[1:])
			case '@':
				m.thread = word[1:]
			}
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
		loader  = "python3 TERM CHLD fork @pt_data_worker"
		rank    = "python3 TERM CHLD fork"
		server  = "python3 CHLD -c from multiprocessing.forkserver"
		spawned = "python3 -c from multiprocessing.spawn"
	)
	// want has a letter for each process: T is a trainer, F also gets the signal first, L last, R is a reader, and - never.
	for name, c := range map[string]struct {
		lines []string
		want  string
	}{
		"direct":                    {[]string{trainer, " " + loader, "  ffmpeg", " tensorboard"}, "TLLF"},
		"spawned loaders":           {[]string{trainer, " " + spawned + " @pt_data_worker", "  " + loader, " torch_shm_manager"}, "TLLL"},
		"no handler of SIGTERM":     {[]string{"python3 CHLD", " " + loader}, ""},
		"a pool, and no loader":     {[]string{"python3 TERM", " python3 TERM fork"}, ""},
		"a subshell":                {[]string{"bash TERM CHLD", " bash fork"}, ""},
		"below shells":              {[]string{"bash TERM CHLD", " sh CHLD", "  " + trainer, "   " + loader, " tee"}, "FFTLF"},
		"below a script in Python":  {[]string{"python3 TERM", " " + trainer, "  " + loader}, "FTL"},
		"uv run":                    {[]string{"uv TERM CHLD", " " + trainer, "  " + loader}, "LTL"},
		"rank 0 starts rank 1":      {[]string{trainer, " " + loader, " " + trainer, "  " + loader}, "TLTL"},
		"multiprocessing.spawn":     {[]string{"python3", " " + spawned + " TERM CHLD", "  " + loader}, "LTL"},
		"torchrun":                  {[]string{"sh CHLD", " python3 TERM", "  " + trainer + " setsid", "   " + loader, "  python3 TERM setsid"}, "FLTLF"},
		"timeout":                   {[]string{"sh CHLD", " timeout TERM setsid", "  " + trainer, "   " + loader}, "FLTL"},
		"a service that has left":   {[]string{trainer, " " + loader, " wandb-core TERM setsid"}, "TL-"},
		"ranks, and no loader left": {[]string{trainer, " " + rank, " " + spawned + " TERM"}, ""},
		"ranks with loaders":        {[]string{trainer, " " + rank, "  " + loader}, "FTL"},
		"an evaluator":              {[]string{trainer, " " + rank, " " + loader}, "TFL"},
		"an older PyTorch":          {[]string{trainer, " " + rank + " SEGV BUS FPE"}, "TL"},
		"faulthandler":              {[]string{trainer, " " + rank + " SEGV BUS FPE ABRT"}, ""},
		"a fork server":             {[]string{trainer, " " + server, "  " + server + " " + loader, "  " + server + " " + rank}, "TLLF"},
		"a pipeline":                {[]string{"sh", " " + trainer + " >a", "  " + loader + " >a", " grep <a >b", " tee <b"}, "FTLRR"},
		"a pipeline, and no loader": {[]string{"sh", " gmx TERM >a", " sh fork <a", "  date", " sleep"}, "FFRRF"},
		"process substitution":      {[]string{"bash >a", " bash fork <a", "  tee <a", " python3 TERM >a"}, "FRRF"},
		"a writer that dies":        {[]string{"sh", " python3 >a", " tee <a"}, ""},
		"a reader that saves":       {[]string{"sh", " aws TERM >a", " xargs <a", "  python3 TERM"}, ""},
		"the input of a trainer":    {[]string{"sh", " cat >a", " " + trainer + " <a", "  " + loader}, "FFTL"},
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
			for _, p := range plan.Readers {
				letters[p.PID-1] = 'R'
			}
			got = string(letters)
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
