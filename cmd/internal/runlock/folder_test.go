// SPDX-License-Identifier: Apache-2.0

package runlock

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/volley-batch/volley/internal/testing/foreigntest"
)

func TestOnlyUnlockedJobsAreAbandoned(t *testing.T) {
	f := Folder(filepath.Join(t.TempDir(), "runs"))
	expect := func(want string, isSettled bool) {
		t.Helper()
		got := ""
		f.VisitAbandoned(func(id string, createdAt int64) bool {
			got += fmt.Sprint(id, " at ", createdAt)
			return isSettled
		})
		if got != want {
			t.Errorf("abandoned: %q, want %q", got, want)
		}
	}
	expect("", true)
	foreigntest.Plant(t, string(f), "2024-05-01.log", "2024-11")
	release, err := f.Hold("1", 100)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(string(f), "2-200"), nil, 0o600); err != nil { // what a killed process leaves
		t.Fatal(err)
	}
	expect("2 at 200", false)
	expect("2 at 200", true)
	release()
	expect("", true)
}
