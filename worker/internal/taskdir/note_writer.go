// SPDX-License-Identifier: Apache-2.0

package taskdir

import (
	"encoding/json"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/volley-batch/volley/internal/job/visit"
)

// maxUnwritten is how many files a NoteWriter keeps in memory.
const maxUnwritten = 32

// NoteWriter is WriteJSON with a second chance, since a full disk is what makes many tasks fail. The zero value is ready, and
// it is safe for concurrent use.
type NoteWriter struct {
	mu        sync.Mutex
	unwritten []unwrittenFile // the newest last
}

type unwrittenFile struct {
	path string
	text json.RawMessage
}

// Write keeps a layout or the note of a failure that it cannot write.
func (w *NoteWriter) Write(path string, value any) error {
	err := WriteJSON(path, value)
	if err == nil || strings.HasSuffix(path, Running) {
		return err
	}
	text, _ := json.Marshal(value) // its types cannot fail
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.unwritten) == maxUnwritten {
		w.unwritten = slices.Delete(w.unwritten, 0, 1)
	}
	w.unwritten = append(w.unwritten, unwrittenFile{path, text})
	return err
}

// RetryJob writes what it has kept of a job, and returns an error if some of that is left.
func (w *NoteWriter) RetryJob(work string, job uint64) (failure error) {
	dir := filepath.Dir(NotePath(work, visit.Attempt{Job: job}, Failed))
	w.mu.Lock()
	defer w.mu.Unlock()
	w.unwritten = slices.DeleteFunc(w.unwritten, func(f unwrittenFile) bool {
		if filepath.Dir(f.path) != dir || failure != nil {
			return false
		}
		failure = WriteJSON(f.path, f.text)
		return failure == nil
	})
	return failure
}
