// SPDX-License-Identifier: Apache-2.0

package foreigntest

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"
)

const (
	content = "the user's own\n"
	// age is above every time after which Volley removes its own files.
	age = 400 * 24 * time.Hour
)

// Plant writes old files below dir, with their folders. The test fails if one of them is gone or changed at its end.
func Plant(t testing.TB, dir string, names ...string) {
	t.Helper()
	for _, name := range names {
		path := filepath.Join(dir, name)
		err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(content), 0o600))
		for inner := name; inner != "."; inner = filepath.Dir(inner) {
			err = errors.Join(err, os.Chtimes(filepath.Join(dir, inner), time.Time{}, time.Now().Add(-age)))
		}
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if got, err := os.ReadFile(path); string(got) != content {
				t.Errorf("the user's file %s has not stayed: it has %q (%v)", name, got, err)
			}
		})
	}
}
