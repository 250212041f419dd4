// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"

	"github.com/volley-batch/volley/internal/sys/filerights"
)

// Lookup resolves the names of commands and remembers what it found on PATH.
// The zero value is ready; safe for concurrent use.
type Lookup struct {
	mu    sync.Mutex
	known map[lookupKey]string
}

type lookupKey struct {
	name, path string
	uid        uint32
}

// maxLookups bounds the memory; a worker that sees more commands starts over.
const maxLookups = 4096

// LookPath resolves name: absolute as it is, with a slash relative to dir, else
// on the colon-separated path. Only the last is remembered, and only while the
// file is there and executable: a task may install what a later one calls. The
// error is a *StartError.
//
// exec.LookPath is not used, because it searches the worker's PATH, not the
// task's, and knows no directory but its own.
func (l *Lookup) LookPath(name, dir, path string) (string, error) {
	return l.LookPathFor(nil, name, dir, path)
}

// LookPathFor is LookPath that looks with the rights of the task's user where the worker is refused, as under root_squash.
func (l *Lookup) LookPathFor(user *filerights.Rights, name, dir, path string) (string, error) {
	check := func(path string) error {
		err := checkExecutable(path)
		if errors.Is(err, os.ErrPermission) {
			return user.Do(func() error { return checkExecutable(path) })
		}
		return err
	}
	switch {
	case name == "":
		return "", &StartError{Reason: "command is empty"}
	case strings.IndexByte(name, 0) >= 0:
		return "", &StartError{Reason: fmt.Sprintf("command %q has a zero byte", name)}
	case filepath.IsAbs(name):
		return name, lookupError(name, checkNamedProgram(name))
	case strings.ContainsRune(name, '/'):
		abs := filepath.Join(dir, name)
		return abs, lookupError(name, checkNamedProgram(abs))
	}
	key := lookupKey{name: name, path: path}
	if user != nil {
		key.uid = user.UID
	}
	l.mu.Lock()
	found, ok := l.known[key]
	l.mu.Unlock()
	if ok && check(found) == nil {
		return found, nil
	}
	var denied error
	for elem := range strings.SplitSeq(path, ":") {
		// An empty element means the current directory to a shell; a program
		// must not be picked up from the data that the task works on.
		if !filepath.IsAbs(elem) {
			continue
		}
		candidate := filepath.Join(elem, name)
		err := check(candidate)
		if err == nil {
			l.mu.Lock()
			if l.known == nil || len(l.known) >= maxLookups {
				l.known = make(map[lookupKey]string)
			}
			l.known[key] = candidate
			l.mu.Unlock()
			return candidate, nil
		}
		if denied == nil && !errors.Is(err, os.ErrNotExist) && !errors.Is(err, syscall.ENOTDIR) {
			denied = lookupError(candidate, err)
		}
	}
	if denied != nil {
		return "", denied
	}
	if path == "" {
		return "", &StartError{Reason: fmt.Sprintf("command %q not found: PATH is empty", name), Err: os.ErrNotExist}
	}
	return "", &StartError{Reason: fmt.Sprintf("command %q not found in PATH", name), Err: os.ErrNotExist}
}

var (
	errIsDir         = errors.New("is a directory")
	errNotExecutable = errors.New("is not executable; set the permission with chmod +x")
)

func checkExecutable(path string) error {
	info, err := os.Stat(path)
	switch {
	case err != nil:
		return err
	case info.IsDir():
		return errIsDir
	case info.Mode()&0o111 == 0:
		return errNotExecutable
	}
	return nil
}

// checkNamedProgram leaves the answer to exec if a file server refuses root, since it may admit the task's user.
func checkNamedProgram(path string) error {
	err := checkExecutable(path)
	if errors.Is(err, os.ErrPermission) && os.Geteuid() == 0 {
		return nil
	}
	return err
}

func lookupError(name string, err error) error {
	var reason string
	switch {
	case err == nil:
		return nil
	case errors.Is(err, errIsDir):
		reason = fmt.Sprintf("command %q %s", name, err)
	case errors.Is(err, errNotExecutable):
		reason = fmt.Sprintf("command %q %s", name, err)
		if by := usualInterpreter(name); by != "" {
			reason += fmt.Sprintf(", or name its interpreter: %s %s", by, name)
		}
	case errors.Is(err, os.ErrNotExist):
		reason = fmt.Sprintf("command %q not found", name)
	case errors.Is(err, os.ErrPermission):
		reason = fmt.Sprintf("command %q: permission denied", name)
	default:
		reason = fmt.Sprintf("command %q: %s", name, withoutPath(err))
	}
	return &StartError{Reason: reason, Err: err}
}

const inImage = " in the image"

// startError turns the error of fork and exec into a line for the user. Exec
// says ENOENT for a missing program, a missing interpreter and a missing
// working directory alike, so it looks which of them it was.
func startError(spec *Spec, err error) error {
	if se, ok := errors.AsType[*StartError](err); ok {
		return se
	}
	name := spec.Path
	// where follows a name, and missing says where something does not exist.
	where, missing := "", " on this node"
	if spec.Container != nil {
		where, missing = inImage, inImage
	}
	var reason string
	switch {
	case errors.Is(err, syscall.ENOEXEC):
		reason = fmt.Sprintf("command %q%s: exec format error: %s", name, where, formatHint(spec.programPath()))
	case errors.Is(err, syscall.E2BIG):
		reason = fmt.Sprintf("command %q: arguments and environment are too long for the system", name)
	case errors.Is(err, syscall.EAGAIN), errors.Is(err, syscall.ENOMEM):
		reason = fmt.Sprintf("command %q: the machine has no room for another process: %s", name, withoutPath(err))
	case errors.Is(err, syscall.EINVAL):
		reason = fmt.Sprintf("command %q: an argument or environment value has a zero byte", name)
	default:
		if spec.Dir != "" {
			if info, derr := os.Stat(spec.Dir); derr != nil || !info.IsDir() {
				if derr == nil {
					derr = syscall.ENOTDIR
				}
				return &StartError{Reason: fmt.Sprintf("working directory %q%s: %s", spec.Dir, where, withoutPath(derr)), Err: err}
			}
		}
		path := spec.programPath()
		switch ferr := checkExecutable(path); {
		case errors.Is(ferr, os.ErrNotExist):
			return &StartError{Reason: fmt.Sprintf("command %q not found%s", name, where), Err: ferr}
		case ferr != nil:
			return lookupError(name, ferr)
		}
		reason = fmt.Sprintf("command %q%s", name, explainExecError(path, missing, err))
	}
	return &StartError{Reason: reason, Err: err}
}

// explainClosedDir replaces the error of a start if user, or for nil the worker, cannot enter the working directory.
// The system reports that like a program that may not be run.
func explainClosedDir(spec *Spec, user *syscall.Credential, err error) error {
	if !errors.Is(err, syscall.EACCES) || spec.Dir == "" || spec.Container != nil {
		return err
	}
	var rights *filerights.Rights
	if user != nil {
		rights = &filerights.Rights{UID: user.Uid, GID: user.Gid, Groups: user.Groups}
	}
	if _, dirErr := rights.Stat(spec.Dir + "/."); !errors.Is(dirErr, syscall.EACCES) {
		return err
	}
	reason := fmt.Sprintf("working directory %q: permission denied", spec.Dir)
	if account := spec.Owner.Account; account != nil {
		reason += " for the account " + account.Name
	} else if user != nil {
		reason += "; tasks run as your Unix account only after an admin's `volley identity bind USER ACCOUNT`"
	}
	return &StartError{Reason: reason, Err: err}
}

// withoutPath strips the operation and the path, which the caller's text has.
func withoutPath(err error) error {
	if pe, ok := errors.AsType[*os.PathError](err); ok {
		return pe.Err
	}
	return err
}
