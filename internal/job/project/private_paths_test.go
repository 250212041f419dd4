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
