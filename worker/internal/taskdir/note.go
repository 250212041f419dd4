// SPDX-License-Identifier: Apache-2.0

package taskdir

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/job/visit"
	"github.com/volley-batch/volley/internal/sys/atomicfile"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/workdir"
)

// The kinds of notes, which end the names of their files.
const (
	Running = "running"
	Failed  = "failed"
)

// Note says how a process was started.
type Note struct {
	// Count is how many consecutive tasks it has served. A warm program may have served any.
	Count  uint64
	IsWarm bool
	// Dir is where it started, and Top the directory of its attempt; empty: the job has a workdir.
	Dir, Top  string
	Args, Env []string
	// Secrets are the names of the variables that are left out of Env.
	Secrets []string
	// OfLogin are the names of further ones that are left out, since their values were those of a login.
	OfLogin []string `json:",omitempty"`
	InImage bool
	// Layout names a file beside the note with a stage.Project's layout, and Originals is the submitter's folder that
	// corresponds to Top.
	Layout, Originals string
	// Files are the records and the script that the worker had written, by their paths below Top.
	Files map[string][]byte
	// Sandbox is what the worker needs to start a process in the same sandbox. Only a failure has it.
	Sandbox json.RawMessage `json:",omitempty"`
}

// AddLoginValues completes Env from the variables of a login of the same user, and warns if it lacks any.
func (n *Note) AddLoginValues(login []string) *volleyv1.Finding {
	var missing []string
	for _, name := range n.OfLogin {
		if i := slices.IndexFunc(login, func(v string) bool { return strings.HasPrefix(v, name+"=") }); i >= 0 {
			n.Env = append(n.Env, login[i])
		} else {
			missing = append(missing, name)
		}
	}
	if len(missing) == 0 {
		return nil
	}
	names := strings.Join(missing, ", ")
	return finding.ShellEnvironmentDiffers.New(names, "set in the task's login, but not in this shell: "+names)
}

// WarnOfUnsetSecret is for a shell that lacks one of Note.Secrets.
func WarnOfUnsetSecret(name string) *volleyv1.Finding {
	return finding.ShellEnvironmentDiffers.New(name, "the secret "+name+" is not set in this shell")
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
	firsts := listNotes(work, a.Job, kind)
	slices.SortFunc(firsts, func(x, y visit.Attempt) int { // the nearest below a, since the others wrap around
		return cmp.Or(cmp.Compare(a.Index-x.Index, a.Index-y.Index), cmp.Compare(y.Number, x.Number))
	})
	for _, first := range firsts {
		note := &Note{}
		if err := readJSON(NotePath(work, first, kind), note); err == nil && (note.IsWarm || first.Number == a.Number && a.Index-first.Index < note.Count) {
			return note
		}
	}
	return nil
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
