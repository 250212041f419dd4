// SPDX-License-Identifier: Apache-2.0

package taskdir

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/volley-batch/volley/internal/job/visit"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/stage"
)

// FindFailure returns the note of a failed attempt, or nil.
func FindFailure(work string, a visit.Attempt) *Note { return findNote(work, a, Failed) }

// KeptDir returns where the files of an ended attempt are, or would be if it had left some.
func KeptDir(work string, a visit.Attempt) string {
	return cmp.Or(findDir(work, a), fmt.Sprintf("%s/%d/%d.%d", work, a.Job, a.Index, a.Number))
}

// RestoreDir puts the files that the worker has taken out of an ended task's directory into KeptDir, and changes the paths
// in the note to that place. The last shell that calls undo, with the directory's path by then, takes the files out again.
// It follows no link out of the directory, so root may call it.
func RestoreDir(work string, a visit.Attempt, note *Note) (undo func(dir string), warnings []*volleyv1.Finding, _ error) {
	top := KeptDir(work, a)
	for _, texts := range [][]string{note.Args, note.Env} {
		for i := range texts {
			texts[i] = strings.ReplaceAll(texts[i], note.Top, top)
		}
	}
	subdir := strings.TrimPrefix(note.Dir, note.Top)
	note.Dir = top + subdir
	note.Top = top
	if err := os.MkdirAll(top, 0o755); err != nil {
		return nil, nil, err
	}
	root, err := os.OpenRoot(top)
	if err != nil {
		return nil, nil, err
	}
	lock, err := root.Open(".")
	if err != nil {
		return nil, nil, errors.Join(err, root.Close())
	}
	_ = syscall.Flock(int(lock.Fd()), syscall.LOCK_SH) // not every file system has locks
	var layout []stage.LaidFile
	if err := readJSON(filepath.Join(filepath.Dir(NotePath(work, a, Failed)), note.Layout), &layout); err != nil {
		warnings = append(warnings, finding.TaskDirectoryIncomplete.New(top, "the files of the project cannot be put back, since the task's worker has not listed them"))
	}
	project, differing := stage.PutBack(layout, top, note.Originals)
	if len(differing) > 0 {
		warnings = append(warnings, finding.TaskDirectoryIncomplete.New(top, "missing, or changed since the task ran: "+render.FirstNames(differing)))
	}
	_ = root.MkdirAll("."+subdir, 0o755) // the start of the shell fails without it
	for path, content := range note.Files {
		// Its program says if it is missing.
		if file, err := root.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o755); err == nil {
			_, _ = file.Write(content)
			_ = file.Close()
		}
	}
	return func(dir string) {
		if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); !errors.Is(err, syscall.EWOULDBLOCK) {
			for path, content := range note.Files {
				removeIfUnchanged(root, path, content)
			}
			project.Strip(dir)
			_ = os.Remove(top) // if it is empty
		}
		_ = errors.Join(lock.Close(), root.Close()) // only read
	}, warnings, nil
}

// removeIfUnchanged keeps a file that the user has edited in the shell.
func removeIfUnchanged(root *os.Root, path string, content []byte) {
	info, err := root.Lstat(path)
	if err != nil || !info.Mode().IsRegular() || info.Size() != int64(len(content)) {
		return
	}
	if now, err := root.ReadFile(path); err == nil && bytes.Equal(now, content) {
		_ = root.Remove(path)
	}
}
