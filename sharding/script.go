// SPDX-License-Identifier: Apache-2.0

package sharding

import (
	"errors"
	"path"
	"regexp"
	"strings"
)

// Script describes the interpreter of a `run` text: /bin/sh, or the program in
// its `#!` line, as if the text were an executable file.
type Script struct {
	// Interpreter is the program with an absolute path and its first arguments; empty:
	// there is no `#!`, and /bin/sh runs the text.
	Interpreter []string
	// Program is the name of the program that finally reads the text: python3
	// for `#!/usr/bin/env -S python3 -u`.
	Program string
	// Shell says that the text has the syntax of sh. Only then can values be
	// quoted for their position; for other programs braces are literal.
	Shell bool
}

// posixShells are the shells for which ParseShellTemplate's quoting is correct.
var posixShells = regexp.MustCompile(`^(sh|bash|dash|ash|ksh|mksh)$`)

// ScriptOf reads the first line of a `run` text.
func ScriptOf(run string) (Script, error) {
	line, ok := strings.CutPrefix(run, "#!")
	if !ok {
		return Script{Program: "sh", Shell: true}, nil
	}
	line, _, _ = strings.Cut(line, "\n")
	line = strings.TrimSpace(line)
	// The kernel would pass everything after the program as one argument, which
	// nobody means: `bash -euo pipefail`, `env python3 -u`.
	words := strings.Fields(line)
	if len(words) == 0 {
		return Script{}, errors.New("no program after `#!`: write #!/bin/bash, or remove the line")
	}
	if !path.IsAbs(words[0]) {
		return Script{}, errors.New("`#!` needs the full path of a program: write #!/usr/bin/env " + strings.Join(words, " "))
	}
	s := Script{Interpreter: words, Program: path.Base(words[0])}
	if s.Program == "env" {
		s.Program = ""
		for _, w := range words[1:] {
			if !strings.HasPrefix(w, "-") && !strings.Contains(w, "=") {
				s.Program = path.Base(w)
				break
			}
		}
		if s.Program == "" {
			return Script{}, errors.New("env has no program to run: write #!/usr/bin/env python3")
		}
		if len(words) > 2 && words[1] == "-S" {
			if _, split, _ := strings.Cut(line, "-S"); strings.ContainsAny(split, `'"\$`) {
				s.Interpreter = []string{words[0], "-S", strings.TrimSpace(split)} // env -S handles the quotes
			} else {
				s.Interpreter = append([]string{words[0]}, words[2:]...)
			}
		}
	}
	s.Shell = posixShells.MatchString(s.Program)
	return s, nil
}

// ParseRun parses a `run` text: a shell script with ParseShellTemplate, any
// other script as a literal without placeholders.
func ParseRun(run string) (*Template, error) {
	s, err := ScriptOf(run)
	if err != nil {
		return nil, templateError(run, 0, err.Error())
	}
	if s.Shell {
		return ParseShellTemplate(run)
	}
	if nul := strings.IndexByte(run, 0); nul >= 0 {
		return nil, templateError(run, nul, "a command cannot contain a NUL byte; remove it")
	}
	return &Template{src: run, parts: []templatePart{{literal: run}}, size: len(run)}, nil
}
