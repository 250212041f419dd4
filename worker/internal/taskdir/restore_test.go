// SPDX-License-Identifier: Apache-2.0

package taskdir

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/volley-batch/volley/internal/job/visit"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/findingtest"
)

func TestRestoreFollowsNoLinkOfTheTask(t *testing.T) {
	t.Parallel()
	work := filepath.Join(t.TempDir(), "work")
	outside := t.TempDir()
	top := work + "/1/0.1"
	must(t, os.MkdirAll(top, 0o700))
	must(t, os.Symlink(outside, top+"/src"))
	must(t, os.Symlink(outside+"/file", top+"/script"))
	note := &Note{Top: "/before", Dir: "/before/src/deep", Files: map[string][]byte{"script": nil, "src/records": nil, "records": []byte("one")}}
	undo, warnings, err := RestoreDir(work, visit.Attempt{Job: 1, Number: 1}, note)
	must(t, err)
	findingtest.WantKind(t, finding.TaskDirectoryIncomplete, warnings...)
	if entries, _ := os.ReadDir(outside); len(entries) > 0 {
		t.Errorf("it has written outside: %v", entries)
	}
	if text, err := os.ReadFile(top + "/records"); string(text) != "one" {
		t.Errorf("the records are %q, %v", text, err)
	}
	undo(top)
	if _, err := os.Stat(top + "/records"); err == nil {
		t.Error("the records have stayed")
	}
}

func TestNoteOfAFailureWaitsForTheDisk(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	work := data + "/work"
	attempt := visit.Attempt{Job: 1, Number: 1}
	must(t, os.WriteFile(data+"/notes", nil, 0o600)) // in the way of the folder
	var notes NoteWriter
	_ = notes.Write(NotePath(work, attempt, Failed), Note{Count: 1, Dir: "/there"})
	if err := notes.RetryJob(work, 1); err == nil {
		t.Error("no error while the note cannot be written")
	}
	must(t, os.Remove(data+"/notes"))
	must(t, notes.RetryJob(work, 1))
	if note := FindFailure(work, attempt); note == nil || note.Dir != "/there" {
		t.Errorf("got %+v", note)
	}
}

func TestVariablesThatTheLoginLacksAreNamed(t *testing.T) {
	t.Parallel()
	note := &Note{OfLogin: []string{"A", "B"}}
	f := findingtest.WantKind(t, finding.ShellEnvironmentDiffers, note.AddLoginValues([]string{"A=1"}))
	if f.GetSubject() != "B" {
		t.Errorf("got %v", f)
	}
}
