// SPDX-License-Identifier: Apache-2.0

package remote

import (
	"strings"
	"testing"
)

func TestPattern(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		pattern, prefix string
		flat            bool
		yes, no         string // keys, separated by |
	}{
		{"img/*.jpg", "img/", true, "img/a.jpg|img/a b.jpg|img/猫.jpg", "img/x/a.jpg|img/.a.jpg|img/a.JPG"},
		{"img/**/*.jpg", "img/", false, "img/a.jpg|img/x/y/a.jpg|img//a.jpg", "img/.git/a.jpg|img/../a.jpg|imgs/a.jpg"},
		{"img/**", "img/", false, "img/a|img/x/y", "img|img/.a|img/x/.y"},
		{"d/[!a][[:digit:]]", "d/", true, "d/b1", "d/a1|d/bb"},
		{"**", "", false, "a|a/b", ".a"},
		{"d/part-[0-9]?.{csv,tsv}", "d/part-", true, "d/part-01.csv|d/part-1x.tsv", "d/part-x1.csv|d/part-01.txt"},
		{"{a,b/c}/*", "a/", true, "a/1|b/c/1", "b/1"},
		{"a/../.*", "a/../.", true, "a/../.x", ".x"},
		{`a\*b*`, "a", true, "a*b|a*bc", "axb"},
		{strings.Repeat("**/a/", 30) + "b", "", false, strings.Repeat("a/", 60) + "b", strings.Repeat("a/", 60) + "c"},
	} {
		p, err := parsePattern(tt.pattern)
		if err != nil {
			t.Fatalf("%s: %v", tt.pattern, err)
		}
		if s := p.scopes[0]; s.prefix != tt.prefix || s.flat != tt.flat {
			t.Errorf("%s: prefix %q, flat %v; want %q, %v", tt.pattern, s.prefix, s.flat, tt.prefix, tt.flat)
		}
		for keys, want := range map[string]bool{tt.yes: true, tt.no: false} {
			for key := range strings.SplitSeq(keys, "|") {
				if got, _ := p.match(key); got != want {
					t.Errorf("%s matches %s: %v", tt.pattern, key, got)
				}
			}
		}
	}
}
