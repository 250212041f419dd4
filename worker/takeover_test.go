// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/volley-batch/volley/internal/sys/dirlock/dirlocktest"
	"github.com/volley-batch/volley/worker/output"
)

// A worker on another machine was suspended, has lost its directory, and writes its last reports when it wakes.
func TestLateWritesOfSilentWorkerAreLost(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		var stale []*os.File
		for _, path := range append(output.IndexPaths(filepath.Join(dir, "output")), filepath.Join(dir, "spool", "1")) {
			err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte("whole"), 0o600))
			f, openErr := os.OpenFile(path, os.O_WRONLY, 0)
			if err := errors.Join(err, openErr); err != nil {
				t.Fatal(err)
			}
			stale = append(stale, f)
		}
		dirlocktest.HoldSilently(t, LockPaths(dir)[0])
		d, err := openDataDir(dir)
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range stale {
			_, err := f.WriteString("late")
			if got, _ := os.ReadFile(f.Name()); errors.Join(err, f.Close()) != nil || string(got) != "whole" {
				t.Errorf("%s has %q (%v)", f.Name(), got, err)
			}
		}
		if err := d.close(); err != nil {
			t.Error(err)
		}
	})
}
