// SPDX-License-Identifier: Apache-2.0

package taskfile

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestAttemptDir(t *testing.T) {
	t.Parallel()
	for path, want := range map[string]string{
		"/w/work/7/0.1":           "/w/work/7/0.1",
		"/w/work/7/0.1/jobs/1.5":  "/w/work/7/0.1",
		"/w/work/7/2/2000.1.2/a":  "/w/work/7/2/2000.1.2",
		"/w/work/.slot-1/1.5/a":   "/w/work/.slot-1/1.5/a",
		"/elsewhere/7/0.1/jobs/a": "/elsewhere/7/0.1/jobs/a",
	} {
		if got := AttemptDir("/w/work", path); got != want {
			t.Errorf("%s: %s, want %s", path, got, want)
		}
	}
}

func TestLinkInPlaceOfStartDirectoryIsNotFollowed(t *testing.T) {
	t.Parallel()
	job := filepath.Join(t.TempDir(), "work", "7")
	own, linked := job+"/0.1/jobs/results.json", job+"/1.1/jobs/results.json"
	err := errors.Join(os.MkdirAll(job+"/0.1/jobs", 0o755), os.WriteFile(own, nil, 0o600), os.Mkdir(job+"/1.1", 0o755), os.Symlink("../0.1/jobs", job+"/1.1/jobs"))
	if err != nil {
		t.Fatal(err)
	}
	if f, err := OpenFile(linked, os.O_RDONLY, 0); err == nil {
		t.Errorf("opened another task's file: %v", f.Close())
	}
	if Remove(linked) == nil {
		t.Error("removed another task's file")
	}
	f, err := OpenFile(own, os.O_RDONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(f.Close(), Remove(own)); err != nil {
		t.Error(err)
	}
}
