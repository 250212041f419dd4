// SPDX-License-Identifier: Apache-2.0

package taskdir

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/job/visit"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
	"github.com/volley-batch/volley/sharding"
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
		warnUser(finding.ShellEnvironmentDiffers.New(r.Name, "the environment of "+r.Name+" is not recorded, so this is that of your login"))
		note = &Note{Dir: top, Env: os.Environ()}
	case note.Top != "":
		undo, warnings, err := RestoreDir(work, a, note)
		if err != nil {
			return 0, err
		}
		warnUser(warnings...)
		// The current directory follows the task's if the worker ends, and moves it.
		if err := os.Chdir(note.Top); err != nil {
			return 0, err
		}
		defer undo(".")
	}
	return startShell(r, note)
}

func startShell(r visit.Request, note *Note) (int, error) {
	if missing := note.AddLoginValues(os.Environ()); !r.NeedsNoLogin {
		warnUser(missing)
	}
	args, env := r.Args, shellEnv(note)
	if len(args) == 0 {
		// Without rc files, which would put another Python first in PATH.
		args, env = []string{"PS1=[" + r.Name + "]$ ", "/bin/sh"}, append(env, "BASH_SILENCE_DEPRECATION_WARNING=1")
		if bash, err := exec.LookPath("bash"); err == nil {
			args = append(args[:1], bash, "--norc")
		}
		DescribeProcess(os.Stderr, note)
	}
	cmd := exec.Command("/usr/bin/env", args...) // it searches the task's PATH
	cmd.Dir, cmd.Env = note.Dir, env
	return visit.RunInForeground(cmd)
}

// DescribeProcess tells the user of an interactive shell where and how the task was started.
func DescribeProcess(out io.Writer, note *Note) {
	fmt.Fprintf(out, "directory: %s\n", render.Clean(note.Dir))
	var words []string
	for _, word := range note.Args {
		words = append(words, sharding.ShellQuote(word))
	}
	if len(words) > 0 {
		fmt.Fprintf(out, "command:   %.1000s\n", render.Clean(strings.Join(words, " ")))
	}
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
		warnUser(finding.ShellEnvironmentDiffers.New("image", "this shell is on the node, outside the task's image"))
		env = append(env, os.Environ()...)
	}
	for _, name := range append([]string{"TERM", "COLORTERM", "DISPLAY"}, note.Secrets...) {
		if value, ok := os.LookupEnv(name); ok {
			env = append(env, name+"="+value)
		} else if slices.Contains(note.Secrets, name) {
			warnUser(WarnOfUnsetSecret(name))
		}
	}
	return env
}
