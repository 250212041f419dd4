// SPDX-License-Identifier: Apache-2.0

package shellscript

import (
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"mvdan.cc/sh/v3/syntax"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

const (
	// maxScripts bounds how many scripts of one command are read, and maxScriptBytes how much of each.
	maxScripts     = 16
	maxScriptBytes = 1 << 20
)

var (
	shellRE        = lazyregexp.New(`^(ba|da|a|k|mk|z)?sh$`)
	shellShebangRE = lazyregexp.New(`^#!.*\b(ba|da|a|k|mk|z)?sh\b`)
	scriptOptionRE = lazyregexp.New(`^-[a-z]*c$`)
)

// Background says what the scripts of a command do with `&`.
type Background struct {
	// IsLast says that the last command goes into the background, so that it is the work itself.
	IsLast bool
	// IsUnwatched says that a script uses `&` and never `wait`, and that none kills: nobody else sees a failure.
	IsUnwatched bool
}

// FindBackground reads the scripts of a command that has run in dir, as far as it names them literally.
func FindBackground(dir string, command []string) Background {
	r := &scriptReader{dir: dir, isLastIn: map[string]bool{}}
	isLast := r.readCommand(command)
	return Background{IsLast: isLast, IsUnwatched: r.leavesAny && !r.kills}
}

type scriptReader struct {
	dir string
	// isLastIn has the texts that were read, and whether they end in the background.
	isLastIn         map[string]bool
	leavesAny, kills bool
}

// readCommand reports whether the words start a script that ends in the background.
func (r *scriptReader) readCommand(words []string) bool {
	text := r.findScript(withoutWrappers(words))
	if isLast, isKnown := r.isLastIn[text]; isKnown || text == "" || len(r.isLastIn) >= maxScripts {
		return isLast
	}
	r.isLastIn[text] = false // it may call itself
	file, err := parse(text)
	if err != nil {
		return false
	}
	own := strings.Replace(text, waitDefinition, "", 1)
	r.kills = r.kills || killRE.MatchString(own)
	waits := strings.Contains(own, waitFunction+" all")
	functions := map[string]*syntax.Stmt{}
	syntax.Walk(file, func(n syntax.Node) bool {
		if function, ok := n.(*syntax.FuncDecl); ok && function.Name != nil {
			if function.Name.Value == waitFunction {
				return false
			}
			functions[function.Name.Value] = function.Body
		}
		waits = waits || programOf(n) == "wait"
		r.readCommand(wordsOf(n))
		return true
	})
	r.leavesAny = r.leavesAny || (hasBackground(file) && !waits)
	var ofCall func(words []string) bool
	ofCall = func(words []string) bool {
		body, isFunction := functions[words[0]]
		if !isFunction {
			return r.readCommand(words)
		}
		delete(functions, words[0]) // it may call itself
		return endsInBackground(text, []*syntax.Stmt{body}, ofCall)
	}
	r.isLastIn[text] = endsInBackground(text, file.Stmts, ofCall)
	return r.isLastIn[text]
}

// findScript returns "" if the words start no shell.
func (r *scriptReader) findScript(words []string) string {
	if len(words) == 0 {
		return ""
	}
	isShell := shellRE.MatchString(path.Base(words[0])) || words[0] == "." || words[0] == "source"
	if !isShell {
		if text := r.readFile(words[0]); strings.Contains(words[0], "/") && (shellShebangRE.MatchString(text) || path.Ext(words[0]) == ".sh") {
			return text
		}
		return ""
	}
	for i := 1; i < len(words); i++ {
		switch word := words[i]; {
		case word == BashLauncher, strings.IndexAny(word, "-+") == 0, word == "pipefail":
		case scriptOptionRE.MatchString(words[i-1]), words[i-1] == BashLauncher:
			return word
		default:
			return r.readFile(word)
		}
	}
	return ""
}

// readFile returns "" for what is no readable file.
func (r *scriptReader) readFile(name string) string {
	if !filepath.IsAbs(name) {
		name = filepath.Join(r.dir, name)
	}
	if info, err := os.Stat(name); err != nil || !info.Mode().IsRegular() || info.Size() > maxScriptBytes {
		return ""
	}
	f, err := os.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0) // it may have become a named pipe
	if err != nil {
		return ""
	}
	defer f.Close()                                          // only read
	text, _ := io.ReadAll(io.LimitReader(f, maxScriptBytes)) // a part does not parse
	return string(text)
}

// endsInBackground looks at the last of the statements. ofCall answers for a simple command.
func endsInBackground(text string, statements []*syntax.Stmt, ofCall func(words []string) bool) bool {
	ends := func(inner ...*syntax.Stmt) bool { return endsInBackground(text, inner, ofCall) }
	for _, last := range slices.Backward(statements) {
		if last.Background {
			return true
		}
		if isBookkeeping(text, last) {
			continue
		}
		switch command := last.Cmd.(type) {
		case *syntax.CallExpr:
			return ofCall(wordsOf(command))
		case *syntax.Block:
			return ends(command.Stmts...)
		case *syntax.Subshell:
			return ends(command.Stmts...)
		case *syntax.ForClause:
			return ends(command.Do...)
		case *syntax.WhileClause:
			return ends(command.Do...)
		case *syntax.BinaryCmd:
			return ends(command.Y)
		case *syntax.IfClause:
			return ends(command.Then...) || (command.Else != nil && ends(&syntax.Stmt{Cmd: command.Else}))
		}
		return false
	}
	return false
}

// isBookkeeping reports whether a statement belongs to the command before it, as `echo $! > pid` does.
func isBookkeeping(text string, s *syntax.Stmt) bool {
	call, isCall := s.Cmd.(*syntax.CallExpr)
	if !isCall {
		return false
	}
	switch words := wordsOf(call); {
	case len(words) == 0, words[0] == "disown", words[0] == "exit":
		return true
	case words[0] == waitFunction:
		return slices.Contains(words, "ended")
	default:
		return (words[0] == "echo" || words[0] == "printf") && strings.Contains(sourceOf(text, call), "$!")
	}
}
