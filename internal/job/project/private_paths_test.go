// SPDX-License-Identifier: Apache-2.0

package project

import (
	"strings"
	"testing"
)

func TestSecretNames(t *testing.T) {
	t.Parallel()
	for _, pattern := range secretNames {
		name := strings.NewReplacer("*", "x", "?", "_", "[^a-z]", "_").Replace(pattern)
		if !HasSecretName("conf/" + strings.ToUpper(name)) {
			t.Errorf("%s does not match %s", name, pattern)
		}
	}
	for name, want := range map[string]bool{"tokenizer.py": false, "subtoken.py": false, "keys/a.txt": false, "a/.ssh/config": true, ".env.local": true} {
		if HasSecretName(name) != want {
			t.Errorf("%s: want %v", name, want)
		}
	}
}

func TestPythonBelongsToTheMachine(t *testing.T) {
	t.Parallel()
	for path, want := range map[string]bool{
		"/opt/conda/bin/python":                    true,
		"/home/a/.pyenv/versions/3/bin/python3.15": true,
		"/sw/bin/python3.15t":                      true,
		"/opt/conda/lib/python3.15/os.py":          true,
		"/data/bin/python_scores.csv":              false,
		"/data/bin/python/a.csv":                   false,
	} {
		if got := IsMachinePath(path); got != want {
			t.Errorf("%s: got %v, want %v", path, got, want)
		}
	}
}
