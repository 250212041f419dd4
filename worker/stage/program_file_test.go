// SPDX-License-Identifier: Apache-2.0

package stage

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// TestWrittenProgramCanRun: a child that has inherited the descriptor does not leave the program busy.
//
//test:system
func TestWrittenProgramCanRun(t *testing.T) {
	t.Parallel()
	root, err := os.OpenRoot(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer root.Close() // only read
	f, err := root.OpenFile("program", os.O_CREATE|os.O_WRONLY, 0o755)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteString("#!/bin/sh\necho ran\n"); err != nil {
		t.Fatal(err)
	}
	child := exec.CommandContext(t.Context(), "sleep", "0.3")
	child.ExtraFiles = []*os.File{f}
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	defer child.Wait() //nolint:errcheck // it only holds the descriptor
	if err := closeWrittenFile(root, "program", f, 0o755); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.CommandContext(t.Context(), filepath.Join(root.Name(), "program")).Output(); err != nil || string(out) != "ran\n" {
		t.Errorf("the program printed %q, %v", out, err)
	}
}
