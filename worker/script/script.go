// SPDX-License-Identifier: Apache-2.0

package script

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/volley-batch/volley/internal/sys/filerights"
	"github.com/volley-batch/volley/internal/text/shellscript"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
	"github.com/volley-batch/volley/worker/stage"
)

const (
	// Shell runs texts without `#!`.
	Shell = "/bin/sh"
	// FileName is the name of the text in the working directory of a task.
	FileName = ".volley-run"
	// shellName is the base name of a shell's $0, in that directory. No such file exists.
	shellName = "run"
	// maxArgument is the longest argument with which Linux starts a program, in bytes (MAX_ARG_STRLEN in execve(2)).
	maxArgument = 128<<10 - 1
)

// readsOwnName matches texts for a shell that read $0.
var readsOwnName = regexp.MustCompile(`\$(0|\{0)`)

// Script is the `run` text of one job. It is immutable. The zero Script is that of a job with a
// command.
type Script struct {
	parsed  sharding.Script
	shell   string // runs a text without `#!`
	hasName bool
	// needsBash is set for a text without `#!` that sh may not understand.
	needsBash bool
	file      *volleyv1.Input
	path      string
}

// New parses the job's text. If the interpreter reads it from a file, New puts that into the store, and
// the caller has to release File.
func New(ctx context.Context, spec *volleyv1.JobSpec, store *stage.Store) (Script, error) {
	run := spec.GetRun()
	parsed, err := sharding.ScriptOf(run)
	if err != nil {
		return Script{}, err
	}
	s := Script{parsed: parsed, shell: shellFor(spec)}
	if parsed.Shell {
		s.hasName = readsOwnName.MatchString(run)
		s.needsBash = len(parsed.Interpreter) == 0 && shellscript.NeedsBash(run)
		return s, nil
	}
	digest := sha256.Sum256([]byte(run))
	s.file = &volleyv1.Input{Path: FileName, Digest: digest[:], Size: int64(len(run)), Mode: 0o755}
	s.path, err = store.Fetch(ctx, s.file, func(_ context.Context, _ []byte, write func([]byte) error) error { return write([]byte(run)) })
	if err != nil {
		return Script{}, err
	}
	return s, nil
}

// File returns the text as an input of the job; nil: a shell gets it as an argument.
func (s *Script) File() *volleyv1.Input { return s.file }

// Path returns the path of File in the store, where tasks can read it.
func (s *Script) Path() string { return s.path }

// HasName reports whether AppendArgs puts $0 after the text.
func (s *Script) HasName() bool { return s.hasName }

// CopyTo copies File to path, in a directory that tasks share. It returns the file that the interpreter
// should read: path, or Path if the copy fails.
func (s *Script) CopyTo(path string) string { return s.CopyAs(nil, path) }

// CopyAs is CopyTo that writes with the rights of a user.
func (s *Script) CopyAs(user *filerights.Rights, path string) string {
	text, err := os.ReadFile(s.path)
	if err != nil {
		return s.path
	}
	if err := user.Do(func() error { return writeNewFile(path, text) }); err != nil {
		return s.path
	}
	return path
}

// IsTooLongForArgument reports whether line, the text with the values of a task, needs WriteShellFile.
func (s *Script) IsTooLongForArgument(line string) bool {
	return s.parsed.Shell && len(line) > maxArgument
}

// WriteShellFile writes a shell's text to path, and returns the line that runs it from there, with the same $0 and
// options as if it were the argument.
func WriteShellFile(path, text string) (line string, err error) {
	if err := writeNewFile(path, []byte(text)); err != nil {
		return "", fmt.Errorf("a script of more than 128 KiB is read from a file: %w", err)
	}
	return ". '" + strings.ReplaceAll(path, "'", `'\''`) + "'", nil
}

// writeNewFile never follows a link: a task could plant one to make the worker write where the task may not.
func writeNewFile(path string, text []byte) error {
	_ = os.Remove(path)
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_EXCL, 0o755)
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	if err = errors.Join(err, f.Close()); err != nil {
		_ = os.Remove(path)
	}
	return err
}

// AppendArgs appends the command line that starts the text in dir. A shell gets line, the text
// with the task's values; another interpreter gets path.
func (s *Script) AppendArgs(args []string, line, path, dir string) []string {
	switch {
	case s.needsBash:
		args = append(args, Shell, "-c", shellscript.BashLauncher, line)
	case len(s.parsed.Interpreter) == 0:
		args = append(args, Shell, "-c", line)
	case s.parsed.Shell:
		args = append(append(args, s.parsed.Interpreter...), "-c", line)
	default:
		return append(append(args, s.parsed.Interpreter...), path)
	}
	if s.hasName {
		args = append(args, filepath.Join(dir, shellName))
	}
	return args
}

// CheckShellLine completes args, the words of a task, if its command is `sh -c LINE`. A list of commands has no script to
// which the loader could add `set -e`, so that is done here, for each line.
func CheckShellLine(args, command []string) {
	isShellLine := len(args) == 3 && len(command) == 3 && command[1] == "-c"
	if !isShellLine || (command[0] != "sh" && command[0] != "bash") {
		return
	}
	checked := shellscript.WithChecks(args[2])
	if command[2] == "{line}" {
		checked = shellscript.Strict(args[2])
	}
	if len(checked) <= maxArgument {
		args[2] = checked
	}
}

// Program is the file that is executed.
func (s *Script) Program() string {
	if len(s.parsed.Interpreter) > 0 {
		return s.parsed.Interpreter[0]
	}
	return s.shell
}

// IsPython reports whether the interpreter is a Python. It looks for modules beside the script, which is
// not always in the working directory; see CopyTo.
func (s *Script) IsPython() bool {
	name := s.parsed.Program
	return s.file != nil && (strings.HasPrefix(name, "python") || strings.HasPrefix(name, "pypy") || name == "uv")
}

// portable matches the variable names that every shell passes on.
var portable = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*$`)

// shellFor returns /bin/sh, or bash if sh would lose variables of the job: dash drops those with a dot or
// hyphen in their name. Invoked as sh, bash otherwise follows the same rules.
func shellFor(spec *volleyv1.JobSpec) string {
	if spec.GetContainer() != nil {
		return Shell // the image may have no other
	}
	odd := false
	for _, v := range spec.GetEnv() {
		odd = odd || !portable.MatchString(v.GetName())
	}
	for _, v := range spec.GetSecrets() {
		odd = odd || !portable.MatchString(v.GetName())
	}
	if odd {
		if found, err := exec.LookPath("/bin/bash"); err == nil {
			return found
		}
	}
	return Shell
}
