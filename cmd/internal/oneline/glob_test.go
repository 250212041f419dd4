// SPDX-License-Identifier: Apache-2.0

package oneline

import (
	"os"
	"strings"
	"testing"
	"testing/fstest"
)

func TestGlobsMatchAsInShell(t *testing.T) {
	t.Chdir(t.TempDir())
	files := fstest.MapFS{"c/a.y": {}, "c/.b.y": {}, "c/p/b.y": {}, "c/p/q/c.y": {}, ".git/a.y": {}, ".git/objects/x": {}}
	if err := os.CopyFS(".", files); err != nil {
		t.Fatal(err)
	}
	for pattern, want := range map[string]string{
		"*/*/":     "c/p/",
		"./*/":     "c/",
		"*/*.y":    "c/a.y",
		"c/*":      "c/a.y c/p",
		".git/*/":  ".git/objects/",
		"*/.*":     "c/.b.y",
		"c/**/*.y": "c/a.y c/p/b.y c/p/q/c.y",
		"[":        "",
	} {
		if got := strings.Join(matchPaths(pattern), " "); got != want {
			t.Errorf("%s matches %q, want %q", pattern, got, want)
		}
	}
}
