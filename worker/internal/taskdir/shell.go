// SPDX-License-Identifier: Apache-2.0

package taskdir

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/volley-batch/volley/internal/job/visit"
	"github.com/volley-batch/volley/internal/text/render"
	"github.com/volley-batch/volley/sharding"
	"github.com/volley-batch/volley/worker/stage"
)

// NoteDelay is how long a process runs before it gets a note, so that short tasks cost no file.
const NoteDelay = time.Second

// ErrGone is wrapped by the error for a task of which its node has nothing.
var ErrGone = errors.New("has ended, and its node has no directory of it")

func runShell(r visit.Request) (int, error) {
	awaitKeeping(r)
	a := r.Attempts[0]
	work := findWorkRoot(r, a)
	if work == "" {
		return 0, fmt.Errorf("%s %w", r.Name, ErrGone)
	}
	var note *Note
	if r.IsRunning {
		pollUntil(10*NoteDelay, func() bool {
			note = findNote(work, a, Running)
			return note != nil || findNote(work, a, Failed) != nil
		})
	}
	if note != nil {
		return startShell(r, note)
	}
	note = cmp.Or(findNote(work, a, Failed), findNote(work, a, Running)) // a killed worker leaves the latter
	top := findDir(work, a)
	switch {
	case note == nil && top == "":
		return 0, fmt.Errorf("%s %w", r.Name, ErrGone)
	case note == nil:
		tellUser("warning: the environment of %s is not recorded, so this is that of your login", r.Name)
		note = &Note{Dir: top, Env: os.Environ()}
	case note.Top != "":
		top = cmp.Or(top, fmt.Sprintf("%s/%d/%d.%d", work, a.Job, a.Index, a.Number))
		undo, err := restoreDir(note, top, filepath.Dir(NotePath(work, a, Failed)))
		if err != nil {
			return 0, err
		}
		defer undo()
	}
	return startShell(r, note)
}

// restoreDir puts the files that the worker has taken out of an ended task's directory into top, and changes the paths
// in the note to that place. The last shell that calls undo takes the files out again.
func restoreDir(note *Note, top, notesDir string) (undo func(), _ error) {
	for _, texts := range [][]string{note.Args, note.Env} {
		for i := range texts {
			texts[i] = strings.ReplaceAll(texts[i], note.Top, top)
		}
	}
	note.Dir = top + strings.TrimPrefix(note.Dir, note.Top)
	// The current directory follows top if the worker ends, and moves it.
	if err := errors.Join(os.MkdirAll(note.Dir, 0o755), os.Chdir(top)); err != nil {
		return nil, err
	}
	lock, err := os.Open(".")
	if err != nil {
		return nil, err
	}
	_ = syscall.Flock(int(lock.Fd()), syscall.LOCK_SH) // not every file system has locks
	for path, content := range note.Files {
		_ = os.WriteFile(path, content, 0o755) // its program says if it is missing
	}
	var layout []stage.LaidFile
	if err := readJSON(filepath.Join(notesDir, note.Layout), &layout); err != nil {
		tellUser("warning: the files of the project cannot be put back, since the task's worker has not listed them")
	}
	project, differing := stage.PutBack(layout, top, note.Originals)
	if len(differing) > 0 {
		tellUser("warning: missing, or changed since the task ran: %s", render.FirstNames(differing))
	}
	return func() {
		defer lock.Close()
		if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); !errors.Is(err, syscall.EWOULDBLOCK) {
			for path := range note.Files {
				_ = os.Remove(path)
			}
			project.Strip(".")
			_ = os.Remove(top) // if it is empty
		}
	}, nil
}

func startShell(r visit.Request, note *Note) (int, error) {
	args, env := r.Args, shellEnv(note)
	if len(args) == 0 {
		// Without rc files, which would put another Python first in PATH.
		args, env = []string{"PS1=[" + r.Name + "]$ ", "/bin/sh"}, append(env, "BASH_SILENCE_DEPRECATION_WARNING=1")
		if bash, err := exec.LookPath("bash"); err == nil {
			args = append(args[:1], bash, "--norc")
		}
		tellUser("directory: %s", render.Clean(note.Dir))
		for i, word := range note.Args {
			note.Args[i] = sharding.ShellQuote(word)
		}
		if len(note.Args) > 0 {
			tellUser("command:   %.1000s", render.Clean(strings.Join(note.Args, " ")))
		}
	}
	cmd := exec.Command("/usr/bin/env", args...) // it searches the task's PATH
	cmd.Dir, cmd.Env = note.Dir, env
	return visit.RunInForeground(cmd)
}

// shellEnv returns the variables of the task, without those by which a program would speak for it.
func shellEnv(note *Note) []string {
	env := slices.DeleteFunc(slices.Clone(note.Env), func(variable string) bool {
		switch name, value, _ := strings.Cut(variable, "="); name {
		case "VOLLEY_SOCKET", "VOLLEY_WORKER", "VOLLEY_READS", "VOLLEY_ORIGINAL", "VOLLEY_COPY":
			return true
		case "UV_PROJECT", "TMPDIR": // they may have gone with the worker
			_, err := os.Stat(value)
			return err != nil
		}
		return false
	})
	if note.InImage {
		tellUser("warning: this shell is on the node, outside the task's image")
		env = append(env, os.Environ()...)
	}
	for _, name := range append([]string{"TERM", "COLORTERM", "DISPLAY"}, note.Secrets...) {
		if value, ok := os.LookupEnv(name); ok {
			env = append(env, name+"="+value)
		} else if slices.Contains(note.Secrets, name) {
			tellUser("warning: the secret %s is not set in this shell", name)
		}
	}
	return env
}
