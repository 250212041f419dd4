// SPDX-License-Identifier: Apache-2.0

package taskdir

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"github.com/volley-batch/volley/internal/job/visit"
	"github.com/volley-batch/volley/internal/sys/atomicfile"
	"github.com/volley-batch/volley/worker/workdir"
)

// The kinds of notes, which end the names of their files.
const (
	Running = "running"
	Failed  = "failed"
)

// Note says how a process was started.
type Note struct {
	// Count is how many consecutive tasks it may have served.
	Count uint64
	// Dir is where it started, and Top the directory of its attempt; empty: the job has a workdir.
	Dir, Top  string
	Args, Env []string
	// Secrets are the names of the variables that are left out of Env.
	Secrets []string
	InImage bool
	// Layout names a file beside the note with a stage.Project's layout, and Originals is the submitter's folder that
	// corresponds to Top.
	Layout, Originals string
	// Files are the records and the script that the worker had written, by their paths below Top.
	Files map[string][]byte
}

// NotePath returns the file for a note. work is the root of the working directories.
func NotePath(work string, a visit.Attempt, kind string) string {
	return fmt.Sprintf("%s/%d.%d.%s", workdir.NotesDir(work, strconv.FormatUint(a.Job, 10)), a.Index, a.Number, kind)
}

// WriteJSON writes a note or a layout, for this user alone.
func WriteJSON(path string, value any) error {
	text, err := json.Marshal(value)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return atomicfile.WriteNoSync(path, text, 0o600)
}

func readJSON(path string, value any) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, value)
}

// findNote returns the note of the process that has served an attempt, or nil. That may have begun with another task,
// after which its directory is named.
func findNote(work string, a visit.Attempt, kind string) *Note {
	if dir := findDir(work, a); dir != "" {
		_, _ = fmt.Sscanf(filepath.Base(dir), "%d.%d", &a.Index, &a.Number)
	}
	var nearest *Note
	var distance uint64
	for _, first := range listNotes(work, a.Job, kind) {
		note := &Note{}
		if first.Index > a.Index || first.Number != a.Number || nearest != nil && a.Index-first.Index > distance {
			continue
		}
		if err := readJSON(NotePath(work, first, kind), note); err == nil && a.Index-first.Index < note.Count {
			nearest, distance = note, a.Index-first.Index
		}
	}
	return nearest
}

func listNotes(work string, job uint64, kind string) (list []visit.Attempt) {
	entries, _ := os.ReadDir(workdir.NotesDir(work, strconv.FormatUint(job, 10))) // most jobs have none
	for _, e := range entries {
		a := visit.Attempt{Job: job}
		if _, err := fmt.Sscanf(e.Name(), "%d.%d."+kind, &a.Index, &a.Number); err == nil {
			list = append(list, a)
		}
	}
	return list
}

func findDir(work string, a visit.Attempt) string {
	return workdir.Find(work, strconv.FormatUint(a.Job, 10), a.Index, a.Number)
}
