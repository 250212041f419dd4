// SPDX-License-Identifier: Apache-2.0

package taskdir

import (
	"archive/tar"
	"bytes"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/internal/job/visit"
	"github.com/volley-batch/volley/internal/testing/foreigntest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestFilesOutliveTheirWorker(t *testing.T) {
	t.Parallel()
	for _, shared := range []string{"", t.TempDir()} {
		data := t.TempDir()
		kept, err := PlanKeeping("", data, shared)
		must(t, err)
		for _, name := range []string{"work/1/0.1/src/model", "work/1/0.1/log", "work/1/1.1/src/a/b", "key"} {
			must(t, WriteJSON(filepath.Join(data, name), 1))
		}
		must(t, WriteJSON(NotePath(data+"/work", visit.Attempt{Job: 1, Number: 1}, Failed), Note{Count: 1}))
		must(t, os.Symlink("model", data+"/work/1/0.1/src/best"))
		must(t, os.Symlink(data+"/key", data+"/work/1/0.1/src/outside"))
		must(t, syscall.Mkfifo(data+"/work/1/0.1/src/pipe", 0o600))
		check := func(when string) {
			var out bytes.Buffer
			must(t, sendFiles(&out, visit.Request{
				DataDir: data, KeptDir: kept, Files: &volleyv1.LeftFilesQuery{StartSubdir: "src"},
				Attempts: []visit.Attempt{{Job: 1, Number: 1}, {Job: 2, Number: 1}, {Job: 1, Index: 1, Number: 1}},
			}))
			out.Next(len(visit.DataFollows))
			got, archive := map[string]string{}, tar.NewReader(&out)
			for h, err := archive.Next(); err == nil; h, err = archive.Next() {
				content, _ := io.ReadAll(archive)
				got[h.Name] = string(content)
			}
			if diff := cmp.Diff(map[string]string{"0/model": "1", "0/best": "1", "0/_top/log": "1", "2/a/b": "1"}, got); diff != "" {
				t.Errorf("%s:\n%s", when, diff)
			}
		}
		check("while it runs")
		must(t, Keep(data))
		check("while it ends")
		must(t, os.RemoveAll(data))
		must(t, WriteJSON(data+"/work/1/0.1/src/model", 2))
		next, err := PlanKeeping("0123456789ab", data, shared)
		must(t, err)
		check("beside the worker of another project")

		must(t, os.Remove(data+"/work/1/0.1/src/model"))
		must(t, Keep(data))
		if isOwnDir(next) {
			t.Error("a worker without files has left a directory")
		}
	}
}

func TestTrimKept(t *testing.T) {
	t.Parallel()
	parent := t.TempDir()
	dirs := map[string]struct {
		hours, bytes int64
		stays        bool
	}{
		keptPrefix + "new222222222": {1, 60, true}, keptPrefix + "fits22222222": {30, 30, true}, keptPrefix + "beyond222222": {40, 30, false},
		keptPrefix + "running22222": {50, 0, true}, keptPrefix + "old222222222": {400, 0, false}, "foreign": {400, 200, true},
	}
	for name, d := range dirs {
		must(t, WriteJSON(filepath.Join(parent, name, summaryName), summary{Bytes: d.bytes}))
		must(t, os.Chtimes(filepath.Join(parent, name), time.Time{}, time.Now().Add(-time.Duration(d.hours)*time.Hour)))
	}
	foreigntest.Plant(t, parent, keptPrefix+"models/work/a", keptPrefix+"trainingdata/a.csv", keptPrefix+"abcdefghijkl.bak/"+summaryName,
		keptPrefix+"abcdefghijkl/"+summaryName, keptPrefix+"abcdefghijkl/best.pt")
	trimKept(parent, 100)
	for name, d := range dirs {
		if isOwnDir(filepath.Join(parent, name)) != d.stays {
			t.Errorf("%s should stay: %t", name, d.stays)
		}
	}
}

func TestNoteOfFusedTasks(t *testing.T) {
	t.Parallel()
	work := t.TempDir() + "/work"
	must(t, WriteJSON(NotePath(work, visit.Attempt{Job: 1, Index: 8, Number: 1}, Failed), Note{Count: 4}))
	must(t, WriteJSON(NotePath(work, visit.Attempt{Job: 1, Index: 10, Number: 1}, Failed), Note{Count: 1}))
	for index, count := range map[uint64]uint64{7: 0, 9: 4, 10: 1, 11: 4, 12: 0} {
		if note := findNote(work, visit.Attempt{Job: 1, Index: index, Number: 1}, Failed); (note == nil) != (count == 0) || note != nil && note.Count != count {
			t.Errorf("task %d has the note %v", index, note)
		}
	}
}

func TestClosedFolderOfATaskIsKept(t *testing.T) {
	t.Parallel()
	const closed = "/work/1/0.1/private"
	for _, movesEachFile := range []bool{false, true} {
		data := t.TempDir()
		kept, err := PlanKeeping("", data, "")
		must(t, err)
		must(t, WriteJSON(data+closed+"/model", 1))
		must(t, os.Chmod(data+closed, 0))
		if movesEachFile { // as to another disk
			must(t, WriteJSON(kept+"/work/1/in-the-way", 1))
		}
		must(t, Keep(data))
		must(t, os.Chmod(kept+closed, 0o700))
		_, err = os.Stat(kept + closed + "/model")
		must(t, err)
	}
}

func TestFileThatWasEditedInAShellStays(t *testing.T) {
	t.Parallel()
	work := filepath.Join(t.TempDir(), "work")
	note := &Note{Top: "/before", Dir: "/before", Files: map[string][]byte{"script": []byte("true")}}
	undo, _, err := RestoreDir(work, visit.Attempt{Job: 1, Number: 1}, note)
	must(t, err)
	foreigntest.Plant(t, note.Top, "script")
	undo(note.Top)
}
