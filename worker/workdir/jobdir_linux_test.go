// SPDX-License-Identifier: Apache-2.0

package workdir

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
)

// runJob runs an attempt of a job with one task, which calls work in its directory.
func runJob(t *testing.T, s *Slot, job string, attempt uint32, work func(dir string) error) {
	t.Helper()
	s.SwitchJob(nil, true)
	dir, err := s.Make(job, 1, 0, attempt)
	if err != nil {
		t.Fatal(err)
	}
	if want := filepath.Join(s.root, job, attemptName(0, attempt)); dir != want {
		t.Fatalf("the directory is %s, want %s", dir, want)
	}
	if entries, err := os.ReadDir(dir); err != nil || len(entries) > 0 {
		t.Fatalf("job %s finds %v, %v", job, entries, err)
	}
	if err := work(dir); err != nil {
		t.Fatal(err)
	}
	if err := s.Release(dir, nil, false); err != nil {
		t.Fatal(err)
	}
}

func leaveNothing(string) error { return nil }

func TestJobsShareOneDirectory(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	s := NewSlot(root, 0, nil, func() bool { return true })
	var first *os.File // open, so that no other directory gets its inode
	runJob(t, s, "1", 1, func(dir string) (err error) {
		first, err = os.Open(filepath.Dir(dir))
		return err
	})
	defer first.Close()
	for job := 2; job <= 5; job++ {
		runJob(t, s, strconv.Itoa(job), 1, leaveNothing)
	}
	was, _ := first.Stat()
	if is, err := os.Stat(filepath.Join(root, "5")); err != nil || !os.SameFile(was, is) {
		t.Errorf("job 5 has not got the directory of job 1 (%v)", err)
	}
	s.Close()
	if left, err := os.ReadDir(root); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

func TestFilesStayWithTheirJob(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	s, other := NewSlot(root, 0, nil, func() bool { return true }), NewSlot(root, 1, nil, func() bool { return true })
	write := func(name string) func(string) error {
		return func(dir string) error { return os.WriteFile(filepath.Join(dir, name), nil, 0o644) }
	}
	runJob(t, s, "1", 1, leaveNothing)
	runJob(t, s, "2", 1, write("kept"))
	runJob(t, s, "3", 1, leaveNothing)
	runJob(t, s, "4", 1, write("../kept"))
	runJob(t, s, "5", 1, leaveNothing)
	runJob(t, other, "5", 2, write("kept")) // while the first slot still has the job's directory
	runJob(t, s, "6", 1, leaveNothing)
	runJob(t, s, "5", 3, leaveNothing) // a job whose directory exists
	runJob(t, s, "7", 1, leaveNothing)
	s.Close()
	other.Close()
	var left []string
	for _, pattern := range []string{"*", "*/kept", "*/*/kept"} {
		found, _ := filepath.Glob(filepath.Join(root, pattern))
		for _, path := range found {
			left = append(left, path[len(root)+1:])
		}
	}
	if want := []string{"2", "4", "5", "4/kept", "2/0.1/kept", "5/0.2/kept"}; !slices.Equal(left, want) {
		t.Errorf("left: %v, want %v", left, want)
	}
}
