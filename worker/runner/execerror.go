// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"bytes"
	"debug/elf"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
)

func readHead(path string) []byte {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return nil // opening a named pipe would block
	}
	f, err := os.Open(path)
	if err != nil {
		return nil
	}
	defer f.Close() // read only
	buf := make([]byte, 256)
	n, err := io.ReadFull(f, buf)
	if err != nil && !errors.Is(err, io.ErrUnexpectedEOF) {
		return nil
	}
	return buf[:n]
}

// formatHint says what is wrong with a file that the system does not know how to run.
func formatHint(path string) string {
	b := readHead(path)
	begins := func(with ...string) bool {
		for _, w := range with {
			if strings.HasPrefix(string(b), w) {
				return true
			}
		}
		return false
	}
	switch {
	case len(b) == 0:
		return "the file is empty"
	case begins("\x7fELF", "MZ", "\xcf\xfa\xed\xfe", "\xca\xfe\xba\xbe"):
		return fmt.Sprintf("it was built for another system or processor than this node (%s/%s)", runtime.GOOS, runtime.GOARCH)
	case begins("\xef\xbb\xbf#!"):
		return "a byte order mark hides its #! line from the system: save it as UTF-8 without BOM"
	case begins("\xff\xfe", "\xfe\xff"):
		return "it is saved as UTF-16: save it as UTF-8"
	default:
		return "it is not a program: start a script with a line like #!/bin/sh, or name its interpreter"
	}
}

// shebang is the first line of a script behind its `#!`, as the system reads it.
func shebang(path string) (interpreter, rest string) {
	line, _, _ := strings.Cut(string(readHead(path)), "\n")
	line, ok := strings.CutPrefix(line, "#!")
	if !ok {
		return "", ""
	}
	interpreter, rest, _ = strings.Cut(strings.Trim(line, " \t"), " ")
	return interpreter, strings.Trim(rest, " \t")
}

// ProgramsOf returns the executable files among the first words of a command that runs in dir, and the interpreters of
// those that are scripts, with all symbolic links resolved.
func ProgramsOf(dir string, words []string) (programs []string) {
	for _, word := range words[:min(len(words), maxCommandWords)] {
		path := strings.Trim(word, `"'();`)
		if !filepath.IsAbs(path) {
			path = filepath.Join(dir, path)
		}
		if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() || info.Mode()&0o111 == 0 {
			continue
		}
		interpreter, _ := shebang(path)
		for _, program := range []string{path, interpreter} {
			if resolved, err := filepath.EvalSymlinks(program); err == nil && program != "" {
				programs = append(programs, resolved)
			}
		}
	}
	return programs
}

const crlfAdvice = "convert it with dos2unix, or sed -i 's/\\r$//'"

// explainExecError says why an executable file could not be started. The text follows the
// name of the program; where ends a sentence about a missing file.
func explainExecError(path, where string, err error) string {
	interpreter, _ := shebang(path)
	switch {
	case strings.HasSuffix(interpreter, "\r"):
		return fmt.Sprintf(" has Windows line ends (CRLF), so the system looks for a program called %q: %s", interpreter, crlfAdvice)
	case interpreter == "" && errors.Is(err, syscall.ENOENT):
		if loader := loaderOf(path); loader != "" {
			return fmt.Sprintf(": it was built for another system: its loader %q does not exist%s", loader, where)
		}
	case interpreter != "":
		ierr := checkExecutable(interpreter)
		switch {
		case errors.Is(ierr, os.ErrNotExist):
			return fmt.Sprintf(": its interpreter %q does not exist%s", interpreter, where)
		case ierr != nil:
			return fmt.Sprintf(": its interpreter %q %s", interpreter, withoutPath(ierr))
		}
	}
	if errors.Is(err, syscall.EACCES) && noExec(path) {
		return ": its file system is mounted noexec: name its interpreter, or put the worker's directory elsewhere"
	}
	return ": " + withoutPath(err).Error()
}

// loaderOf is the program that loads a dynamically linked one.
func loaderOf(path string) string {
	f, err := elf.Open(path)
	if err != nil {
		return ""
	}
	defer f.Close() //nolint:errcheck // only read
	for _, p := range f.Progs {
		if p.Type != elf.PT_INTERP || p.Filesz > 4096 {
			continue
		}
		b, err := io.ReadAll(p.Open())
		name := string(bytes.TrimRight(b, "\x00"))
		if _, serr := os.Stat(name); err == nil && serr != nil {
			return name
		}
	}
	return ""
}

// interpreters maps file extensions to their usual interpreter.
var interpreters = map[string]string{
	".py": "python3", ".sh": "sh", ".bash": "bash", ".r": "Rscript", ".jl": "julia", ".pl": "perl", ".rb": "ruby", ".js": "node", ".lua": "lua",
}

func usualInterpreter(name string) string { return interpreters[strings.ToLower(filepath.Ext(name))] }

// maxCommandWords is how many words of a failed command are searched for the cause.
const maxCommandWords = 32

// WindowsScript looks among the words of a failed command for a script with CRLF line endings, and
// returns a hint or "". When /usr/bin/env or a shell starts such a script, the error only says that a
// correct-looking name does not exist.
func WindowsScript(dir string, words []string) string {
	for i, word := range words[:min(len(words), maxCommandWords)] {
		if i > 0 && words[i-1] == "source" {
			continue // /bin/sh has no such command, and fails before it reads the file
		}
		word = strings.Trim(word, `"'();`)
		if word == "" || strings.HasPrefix(word, "-") {
			continue
		}
		path := word
		if !filepath.IsAbs(path) {
			path = filepath.Join(dir, path)
		}
		if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
			continue
		}
		line, _, ok := strings.Cut(string(readHead(path)), "\n")
		if ok && strings.HasSuffix(line, "\r") && (strings.HasPrefix(line, "#!") || usualInterpreter(word) == "sh" || usualInterpreter(word) == "bash") {
			return fmt.Sprintf("%s has Windows line ends (CRLF), which its interpreter reads as part of names: %s", word, crlfAdvice)
		}
	}
	return ""
}
