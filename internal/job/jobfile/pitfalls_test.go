// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/text/finding/findingtest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestWarnOfBashisms(t *testing.T) {
	t.Parallel()
	for run, want := range map[string]string{
		"source env.sh":                     "`source` needs bash",
		"if [[ -f a ]]; then echo {x}; fi":  "`[[` needs bash",
		"#!/bin/bash\nsource env.sh":        "",
		"cp source target; echo '[[ a ]]'":  "",
		"bash -c 'source env.sh; ./sim'":    "",
		". ./env.sh; tr -d '[[:space:]]' <": "",
	} {
		d := &report{}
		warnOfBashisms(d, &node{kind: kindString, src: newSource("run", run), line: 1, col: 1, text: run})
		wantWarning(t, run, d.warnings, want)
	}
}

func TestWarnOfPitfalls(t *testing.T) {
	t.Parallel()
	dir := tree(t, map[string]string{
		"w.sh": "cd .\r\necho hi > o.txt\r\n", "tool": "#!/usr/bin/env bash\r\n", "outer.sh": ". ./w.sh\n", "a.csv": "a\r\n", "quiet.py": "print(1)\r\n",
		"file.py":   `open("results.json", "w")`,
		"below.py":  `open(f"out/{i}/results.json", "w")`,
		"socket.py": `os.environ["VOLLEY_SOCKET"] # not results.json`,
	})
	const shared, unread = "\narray: 2\nworkdir: .", "results.json is not read"
	for job, want := range map[string]string{
		"command: [bash, w.sh]":       "w.sh has Windows line ends",
		"command: [bash, tool]":       "tool has Windows line ends",
		"run: sh outer.sh":            "w.sh has Windows line ends",
		"run: python3 quiet.py a.csv": "",
		"run: date\ninputs: [w.sh]":   "",

		"run: python3 file.py" + shared:                                     unread,
		"run: echo {} > results.json" + shared:                              unread,
		"run: python3 quiet.py\nmetric: {name: loss, goal: min}" + shared:   unread,
		"run: python3 socket.py\nmetric: {name: loss, goal: min}" + shared:  "",
		"run: python3 below.py" + shared:                                    "",
		"run: python3 file.py\narray: 2":                                    "",
		"run: python3 file.py\nmetric: {name: loss, goal: min}\nworkdir: .": "",
	} {
		wantWarning(t, job, loadIn(t, dir, job, Options{}).Warnings, want)
	}
}

// wantWarning checks for one warning with the text, or for none if that is empty.
func wantWarning(t *testing.T, job string, got []*volleyv1.Finding, want string) {
	t.Helper()
	if len(got) != min(1, len(want)) || !strings.Contains(findingtest.Lines(got...), want) {
		t.Errorf("%q\ngot  %v\nwant %q", job, got, want)
	}
}
