// SPDX-License-Identifier: Apache-2.0

package tasklog

import (
	"bytes"
	"strings"
	"testing"
)

// TestTaskLines: each line has its prefix, and lines of the two streams do not mix
// where both go to one place, however they come.
func TestTaskLines(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("x", maxHeldLine)
	type part struct {
		stderr bool
		text   string
	}
	for name, tt := range map[string]struct {
		parts []part
		want  string
	}{
		"parts of lines":      {[]part{{false, "a"}, {false, "b\nc\n"}, {false, ""}, {false, "\n"}, {false, "d"}}, "3| ab\n3| c\n3| \n3| d\n"},
		"nothing":             {nil, ""},
		"both open":           {[]part{{false, "out"}, {true, "err"}}, "3| out\n3| err\n"},
		"in turn within line": {[]part{{false, "one"}, {true, "error\n"}, {false, " line\n"}}, "3| error\n3| one line\n"},
		"order":               {[]part{{false, "1\n"}, {true, "2\n"}, {false, "3\n"}}, "3| 1\n3| 2\n3| 3\n"},
		"long":                {[]part{{false, long}, {true, "error"}, {false, "rest\n"}}, "3| " + long + "rest\n3| error\n"},
		"long in turn":        {[]part{{false, long}, {true, "error\n"}, {false, "rest\n"}}, "3| " + long + "\n3| error\n3| rest\n"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var b bytes.Buffer
			l := NewLines(&b, &b)
			l.Begin("3| ")
			for _, p := range tt.parts {
				w := l.Stdout()
				if p.stderr {
					w = l.Stderr()
				}
				if n, err := w.Write([]byte(p.text)); n != len(p.text) || err != nil {
					t.Fatal(n, err)
				}
			}
			if err := l.End(); err != nil {
				t.Fatal(err)
			}
			l.Begin("4| ")
			if _, err := l.Stderr().Write([]byte("next\n")); err != nil {
				t.Fatal(err)
			}
			if err := l.Flush(); err != nil {
				t.Fatal(err)
			}
			if got := b.String(); got != tt.want+"4| next\n" {
				t.Errorf("got %.80q, want %.80q", got, tt.want)
			}
		})
	}
}
