// SPDX-License-Identifier: Apache-2.0

package shellscript

import (
	"math"
	"path"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

var (
	// monitorRE matches the command lines that report until they are stopped.
	monitorRE = lazyregexp.New(`^(` +
		`(tensorboard|tensorboard\.main|watch|[abhn]?top|nvtop|iotop|dstat|dool|nmon|sar|(vm|io|mp|pid|if)stat|tegrastats)( |$)|` +
		`(tail|journalctl|dmesg|docker logs|kubectl logs)( .*)? (-[a-zA-Z0-9]*[fFw]|--follow)|` +
		`nvidia-smi( .*)? (-l|--loop|[dp]mon)|(dcgmi dmon|amd-smi monitor|docker stats)|` +
		`gpustat( .*)? (-i|--interval|--watch)|free( .*)? (-[a-z]*s|--seconds)|sleep inf)`)
	// countRE matches those that end after a number of rounds.
	countRE  = lazyregexp.New(`^(\w*stat|sar|dool) (.* )?\d+ \d+$|^\w*top (.* )?-[a-z]*n ?\d|^free .*-c`)
	pythonRE = lazyregexp.New(`^python[0-9.]*$`)
	// alwaysRE matches a condition that holds for as long as the task lasts.
	alwaysRE = lazyregexp.New(`^(:|true|sleep .*|\[+ (1|true) \]+|\(\( ?1 ?\)\)|.*\$\$.*)$`)
)

// IsMonitor reports whether the words start a well-known program that only watches, such as `tail -f` or `nvidia-smi -l 1`.
func IsMonitor(words []string) bool {
	words = withoutWrappers(words)
	for len(words) > 0 && (pythonRE.MatchString(path.Base(words[0])) || words[0] == "-m") {
		words = words[1:]
	}
	if len(words) == 0 {
		return false
	}
	line := strings.Join(slices.Concat([]string{path.Base(words[0])}, words[1:]), " ")
	return monitorRE.MatchString(line) && !countRE.MatchString(line)
}

// IsShell reports whether the words of a process are those of a shell, or of a program such as `timeout` that has started one.
func IsShell(words []string) bool {
	words = withoutWrappers(words)
	return len(words) > 0 && shellRE.MatchString(path.Base(words[0]))
}

// Endless is the part of a script that leads to no result: its endless loops, and a `sleep` after which it at most kills something.
type Endless struct {
	// Shells is the most shells that can be in that part at once.
	Shells int
	// IsEverywhere says that each shell in question has such a part.
	IsEverywhere bool

	commands  [][]string
	text      string
	functions map[string]*syntax.Stmt
}

// FindEndless reads the script of a shell with these words. For a subshell it looks at what the script starts in the background,
// and otherwise at the rest. It returns nil if the script cannot be read.
func FindEndless(dir string, words []string, isSubshell bool) *Endless {
	text := (&scriptReader{dir: dir}).findScript(withoutWrappers(words))
	file, err := parse(text)
	if text == "" || err != nil {
		return nil
	}
	e := &Endless{text: text, functions: map[string]*syntax.Stmt{}}
	for n := range syntax.Preorder(file) {
		if function, ok := n.(*syntax.FuncDecl); ok && function.Name != nil {
			e.functions[function.Name.Value] = function.Body
		}
	}
	if isSubshell {
		e.IsEverywhere = true
		e.addSubshells(file, false)
		e.IsEverywhere = e.IsEverywhere && e.Shells > 0
	} else {
		e.Shells = math.MaxInt
		e.IsEverywhere = e.add(file)
	}
	return e
}

// Has reports whether a process with these words may be a command of that part.
func (e *Endless) Has(words []string) bool {
	words = withoutWrappers(words)
	afterInterpreter := words[min(1, len(words)):]
	return slices.ContainsFunc(e.commands, func(command []string) bool {
		return mayStart(command, words) || mayStart(command, afterInterpreter)
	})
}

// mayStart compares the program and its first argument, as far as the shell leaves them as they are written.
func mayStart(command, words []string) bool {
	for i, written := range command[:min(2, len(command))] {
		isLiteral := written != "" && !strings.ContainsAny(written, `*?[{~\`)
		if isLiteral && (i >= len(words) || path.Base(written) != path.Base(words[i])) {
			return false
		}
	}
	return true
}

func (e *Endless) addSubshells(root syntax.Node, isRepeated bool) {
	syntax.Walk(root, func(n syntax.Node) bool {
		switch n := n.(type) {
		case *syntax.ForClause, *syntax.WhileClause:
			if !isRepeated {
				e.addSubshells(n, true)
				return false
			}
		case *syntax.ProcSubst:
			e.IsEverywhere = false
		case *syntax.Stmt:
			_, isSimple := n.Cmd.(*syntax.CallExpr)
			becomesProgram := isSimple && e.bodyOf(n.Cmd) == nil
			switch {
			case !n.Background, becomesProgram:
			case !e.add(n.Cmd):
				e.IsEverywhere = false
			case isRepeated:
				e.Shells = math.MaxInt
			case e.Shells < math.MaxInt:
				e.Shells++
			}
		}
		return true
	})
}

// add notes the endless part of what one shell runs, and reports whether there is any.
func (e *Endless) add(root syntax.Node) (hasAny bool) {
	hasLoop := false
	for _, n := range e.listForeground(root) {
		switch n.(type) {
		case *syntax.ForClause, *syntax.WhileClause:
			hasLoop = true
			if e.isEndlessLoop(n) {
				hasAny = true
				e.commands = append(e.commands, e.listCommands(n)...)
			}
		}
	}
	commands := e.listCommands(root)
	pause := slices.IndexFunc(commands, func(words []string) bool { return words[0] == "sleep" })
	if !hasLoop && pause >= 0 && leadsToNothing(commands[pause+1:]) {
		e.commands = append(e.commands, commands[pause])
		return true
	}
	return hasAny
}

// leadsToNothing is true for no commands, and for the end of a watchdog.
func leadsToNothing(commands [][]string) bool {
	kills := func(words []string) bool { return killRE.MatchString(words[0]) }
	works := func(words []string) bool {
		return !kills(words) && !slices.Contains([]string{"sleep", "echo", "printf", "true", ":"}, words[0])
	}
	return len(commands) == 0 || (slices.ContainsFunc(commands, kills) && !slices.ContainsFunc(commands, works))
}

func (e *Endless) isEndlessLoop(loop syntax.Node) bool {
	switch loop := loop.(type) {
	case *syntax.ForClause:
		if header, ok := loop.Loop.(*syntax.CStyleLoop); !ok || header.Cond != nil {
			return false
		}
	case *syntax.WhileClause:
		if len(loop.Cond) == 0 || loop.Cond[len(loop.Cond)-1].Cmd == nil {
			return false
		}
		condition := sourceOf(e.text, loop.Cond[len(loop.Cond)-1].Cmd)
		if loop.Until {
			return condition == "false" && !leavesLoop(loop)
		}
		if !alwaysRE.MatchString(condition) {
			return false
		}
	}
	return !leavesLoop(loop)
}

func leavesLoop(loop syntax.Node) (leaves bool) {
	syntax.Walk(loop, func(n syntax.Node) bool {
		leaves = leaves || slices.Contains([]string{"break", "exit", "return"}, programOf(n))
		_, isSubshell := n.(*syntax.Subshell)
		return !isSubshell
	})
	return leaves
}

// bodyOf returns nil unless n calls a function of the script.
func (e *Endless) bodyOf(n syntax.Node) *syntax.Stmt {
	if words := wordsOf(n); len(words) > 0 {
		return e.functions[words[0]]
	}
	return nil
}

// listForeground returns the nodes below root and in the functions that it calls, without what goes into the background.
func (e *Endless) listForeground(root syntax.Node) (nodes []syntax.Node) {
	isCalled := map[*syntax.Stmt]bool{}
	var visit func(syntax.Node) bool
	visit = func(n syntax.Node) bool {
		switch n := n.(type) {
		case nil, *syntax.FuncDecl:
			return false
		case *syntax.Stmt:
			if n.Background {
				return false
			}
		}
		nodes = append(nodes, n)
		if body := e.bodyOf(n); body != nil && !isCalled[body] {
			isCalled[body] = true
			syntax.Walk(body, visit)
		}
		return true
	}
	if root != nil { // a statement may have only redirections
		syntax.Walk(root, visit)
	}
	return nodes
}

func (e *Endless) listCommands(root syntax.Node) (commands [][]string) {
	for _, n := range e.listForeground(root) {
		if words := withoutWrappers(wordsOf(n)); len(words) > 0 {
			commands = append(commands, words)
		}
	}
	return commands
}
