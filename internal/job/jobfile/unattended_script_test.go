// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"fmt"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/text/finding/findingtest"
)

func TestUnattendedScriptWarnings(t *testing.T) {
	t.Parallel()
	const goesOn, isLost = "the script goes on", "never reaches the project"
	for _, tt := range []struct{ run, keys, want string }{
		{"book\nsend", "", goesOn},
		{"#!/bin/bash\nset -u\nfor x in a b; do book $x; done\necho done", "", goesOn},
		{"set -euo pipefail\nbook\nsend", "", ""},
		{"set +e\nbook\nsend", "", ""},
		{"#!/bin/bash -e\nbook\nsend", "", ""},
		{"book || exit 1\nA=1\necho go\nsend \\\n now", "", ""},
		{"#!/usr/bin/python3\nbook\nsend", "", ""},
		{"report > out/report.txt", "", isLost},
		{`head >"{day}.txt" && rest >> "{day}.txt"`, "", isLost},
		{"report > out/report.txt", "outputs: [other.txt]", isLost},
		{"report > out/{day}.txt", "outputs: [out]", ""},
		{"report > ./{day}.txt", "outputs: ['{day}.txt']", ""},
		{"report > out/report.txt", "workdir: .", ""},
		{"report > tmp.txt && send tmp.txt", "", ""},
		{`a > results.json 2> /dev/null && b > "$HOME/x" && c >&2`, "", ""},
	} {
		l, err := loadFlowText(t, fmt.Sprintf("schedule: {at: '02:00', zone: UTC}\n%s\nsteps: {a: {run: %q}}", tt.keys, tt.run), Options{})
		if err != nil {
			t.Fatal(err)
		}
		got := findingtest.Lines(l.Warnings...)
		if strings.Contains(got, goesOn) != (tt.want == goesOn) || strings.Contains(got, isLost) != (tt.want == isLost) {
			t.Errorf("%q with %q: got %s, want %q", tt.run, tt.keys, got, tt.want)
		}
	}
}
