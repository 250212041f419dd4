// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"os"
	"path/filepath"
	"testing"
)

// A directory that is closed to others comes with its mode, and makes no other work of the job.
func TestModesOfDirectories(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for _, d := range []struct {
		name string
		mode os.FileMode
	}{{"pg", 0o700}, {"src", 0o755}} {
		path := filepath.Join(dir, d.name)
		if err := os.MkdirAll(path, d.mode); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(path, "x"), []byte("1"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	path := filepath.Join(dir, "a.yaml")
	if err := os.WriteFile(path, []byte("inputs: [pg, src]\nrun: cat pg/x src/x\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	f, err := Load(t.Context(), path, Options{})
	if err != nil {
		t.Fatal(err)
	}
	modes := map[string]uint32{}
	for _, in := range f.Spec.GetInputs() {
		if in.GetDirectory() {
			modes[in.GetPath()] = in.GetMode()
		}
	}
	if len(modes) != 1 || modes["pg"] != 0o700 {
		t.Errorf("directories are %v", modes)
	}
}
