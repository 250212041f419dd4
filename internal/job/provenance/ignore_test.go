// SPDX-License-Identifier: Apache-2.0

package provenance

import "testing"

func TestIgnores(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		pattern, name string
		want          bool
	}{
		{"/data", "/data/a/b", true},
		{"/data", "/database", false},
		{"logs", "src/logs", false},
		{"*.log", "/scratch/run/a.log", true},
		{"*.log", "a.log.txt", false},
		{"/data/*/cache", "/data/a/cache/x", true},
		{"/data/*/cache", "/data/a/b/cache", false},
		{"/data/**/cache", "/data/a/b/cache", true},
		{"**/tmp", "tmp/x", true},
		{"run[1]", "run[1]/x", true},
	} {
		if got := Ignores([]string{tt.pattern}, tt.name); got != tt.want {
			t.Errorf("%s ignores %s: %v", tt.pattern, tt.name, got)
		}
	}
}
