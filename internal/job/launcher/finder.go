// SPDX-License-Identifier: Apache-2.0

package launcher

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
	// maxScripts and maxScriptBytes bound the work, also for a script that calls itself.
	maxScripts     = 32
	maxScriptBytes = 256 << 10
	maxWordBytes   = 16 << 10
	// unknownValue stands for what only the run will show.
	unknownValue = "$?"
	// randomValue stands for a number that each node draws for itself.
	randomValue = "$RANDOM"
)

var (
	// wrapperRE matches the programs that run a command among their arguments.
	wrapperRE = lazyregexp.New(`^(python[\d.]*|(ba|da|z)?sh|source|\.|exec|eval|env|time|timeout|nice|nohup|stdbuf|numactl|taskset|srun|nsys|\$.*)$`)
	// shellLineRE matches the first line of a shell script.
	shellLineRE = lazyregexp.New(`^#!.*\b(ba|da|z)?sh\b`)
	// rankRE finds the variables and placeholders that differ between nodes.
	rankRE = lazyregexp.New(`\$(\w*RANK|VOLLEY_INDEX|AWS_BATCH_JOB_NODE_INDEX|SLURM_(PROC|NODE|LOCAL)ID)\b|\{index\}`)
	// randomRE finds the usual ways to draw a number or to look for a free port.
	randomRE = lazyregexp.New(`\b(RANDOM|shuf|randint|getsockname)\b`)
	// workerVariableRE matches the variables that a worker may set, so that a script's default for them does not count.
	workerVariableRE = lazyregexp.New(`^((VOLLEY|SLURM|AWS_BATCH|PET|MASTER|GROUP|LOCAL)_\w+|(NODE_)?RANK|WORLD_SIZE|[\d@*])$`)
)

// finder collects the calls of launchers in the command of a node.
type finder struct {
	dir string
	// subdir is where the script has gone with cd.
	subdir    string
	variables map[string]string
	scripts   int
	calls     []*call
}

// place is where a command stands.
type place struct {
	file                         string
	isConditional, dependsOnRank bool
}

func (f *finder) searchScript(text string, at place) {
	f.scripts++
	if f.scripts > maxScripts {
		return
	}
	if file, err := syntax.NewParser().Parse(strings.NewReader(text), ""); err == nil {
		f.searchNode(file, at)
	}
}

func (f *finder) searchNode(top syntax.Node, at place) {
	syntax.Walk(top, func(node syntax.Node) bool {
		if test := conditionOf(node); test != nil && node != top {
			_, isList := node.(*syntax.BinaryCmd)
			f.searchNode(node, place{at.file, at.isConditional || !isList, at.dependsOnRank || f.testsRank(test)})
			return false
		}
		switch n := node.(type) {
		case *syntax.Assign:
			f.assignVariable(n, at)
		case *syntax.CallExpr:
			f.searchCommand(f.expandWords(n.Args), at)
		}
		return true
	})
}

// conditionOf returns what decides which commands of a node run, or nil.
func conditionOf(node syntax.Node) syntax.Node {
	switch n := node.(type) {
	case *syntax.IfClause:
		return &syntax.Block{Stmts: n.Cond}
	case *syntax.CaseClause:
		return n.Word
	case *syntax.BinaryCmd:
		return n.X
	}
	return nil
}

func (f *finder) testsRank(condition syntax.Node) (found bool) {
	syntax.Walk(condition, func(node syntax.Node) bool {
		switch n := node.(type) {
		case *syntax.CallExpr:
			return len(n.Args) > 0 && slices.Contains([]string{"[", "test"}, n.Args[0].Lit())
		case *syntax.DeclClause, *syntax.Redirect, *syntax.IfClause:
			return false
		case *syntax.Word:
			found = found || rankRE.MatchString("$"+f.expandParts(n.Parts)) // arithmetic names a variable without $
		}
		return !found
	})
	return found
}

func (f *finder) assignVariable(a *syntax.Assign, at place) {
	if a.Name == nil || a.Naked {
		return
	}
	var values []string
	if a.Append {
		values = append(values, f.variables[a.Name.Value])
	}
	switch {
	case at.isConditional:
		values = append(values, unknownValue)
	case a.Value != nil:
		values = append(values, f.expandParts(a.Value.Parts))
	case a.Array != nil:
		for _, element := range a.Array.Elems {
			if element.Value != nil {
				values = append(values, f.expandParts(element.Value.Parts))
			}
		}
	}
	value := strings.Join(values, " ")
	if len(value) > maxWordBytes {
		value = unknownValue
	}
	f.variables[a.Name.Value] = value
}

// expandWords splits even quoted words, which does no harm to the options of a launcher. Only the line for `sh -c` stays whole.
func (f *finder) expandWords(args []*syntax.Word) (words []string) {
	for _, arg := range args {
		if text := f.expandParts(arg.Parts); endsWithShellOption(words) {
			words = append(words, text)
		} else {
			words = append(words, strings.Fields(text)...)
		}
	}
	return words
}

// endsWithShellOption reports whether the next word is a line for a shell.
func endsWithShellOption(words []string) bool {
	if len(words) < 2 {
		return false
	}
	last := words[len(words)-1]
	return strings.HasSuffix(words[len(words)-2], "sh") && strings.HasPrefix(last, "-") && strings.HasSuffix(last, "c")
}

func (f *finder) expandParts(parts []syntax.WordPart) string {
	var b strings.Builder
	for _, part := range parts {
		switch p := part.(type) {
		case *syntax.Lit:
			b.WriteString(p.Value)
		case *syntax.SglQuoted:
			b.WriteString(p.Value)
		case *syntax.DblQuoted:
			b.WriteString(f.expandParts(p.Parts))
		case *syntax.ParamExp:
			b.WriteString(f.expandVariable(p))
		default:
			b.WriteString(guessComputedValue(part))
		}
		if b.Len() > maxWordBytes {
			return unknownValue
		}
	}
	return b.String()
}

// guessComputedValue returns what stands for the result of a command or of arithmetic.
func guessComputedValue(part syntax.WordPart) string {
	var source strings.Builder
	if err := syntax.NewPrinter().Print(&source, part); err == nil && randomRE.MatchString(source.String()) {
		return randomValue
	}
	return unknownValue
}

// expandVariable returns $NAME for a variable that neither the job nor the script has set.
func (f *finder) expandVariable(p *syntax.ParamExp) string {
	defaults := []syntax.ParExpOperator{syntax.DefaultUnset, syntax.DefaultUnsetOrNull, syntax.AssignUnset, syntax.AssignUnsetOrNull}
	hasDefault := p.Exp != nil && p.Exp.Word != nil && slices.Contains(defaults, p.Exp.Op)
	isEdited := p.Length || p.Slice != nil || p.Repl != nil
	isTrimmed := p.Exp != nil && !hasDefault
	if p.Param == nil || isEdited || isTrimmed {
		return unknownValue
	}
	if value, ok := f.variables[p.Param.Value]; ok {
		return value
	}
	if hasDefault && !workerVariableRE.MatchString(p.Param.Value) {
		return f.expandParts(p.Exp.Word.Parts)
	}
	return "$" + p.Param.Value
}

func (f *finder) searchCommand(words []string, at place) {
	if len(words) == 2 && words[0] == "cd" {
		f.subdir = path.Join(f.subdir, words[1])
	}
	for i, word := range words {
		if endsWithShellOption(words[:i]) {
			f.searchScript(word, at)
			return
		}
		if c := parseCall(words[i:]); c != nil {
			c.file = at.file
			c.dependsOnRank = at.dependsOnRank
			if c.hasFixed("config_file") {
				c.addConfig(f.readFile(c.options["config_file"]))
			}
			f.calls = append(f.calls, c)
			return
		}
		if text := f.readShellScript(word); text != "" {
			at.file = word
			f.searchScript(text, at)
			return
		}
		isWrapper := wrapperRE.MatchString(path.Base(words[0])) || slices.Index(words, "run") == 1 // as in `uv run`
		takesTheRest := path.Ext(word) == ".py" || word == "pip" || word == "install"
		if !isWrapper || takesTheRest {
			return
		}
	}
}

func (f *finder) readShellScript(name string) string {
	switch path.Ext(name) {
	case ".sh", ".bash", ".slurm", ".sbatch":
		return f.readFile(name)
	case "":
		if text := f.readFile(name); shellLineRE.MatchString(text) {
			return text
		}
	}
	return ""
}

// readFile returns nothing but for a small regular file below f.dir. A worker may have more rights than its task.
func (f *finder) readFile(name string) string {
	if relative, err := filepath.Rel(f.dir, name); err == nil && filepath.IsAbs(name) {
		name = relative
	}
	root, err := os.OpenRoot(f.dir)
	if err != nil {
		return ""
	}
	defer root.Close() //nolint:errcheck // only read
	for _, candidate := range []string{path.Join(f.subdir, name), name} {
		if info, err := root.Stat(candidate); err != nil || !info.Mode().IsRegular() || info.Size() > maxScriptBytes {
			continue
		}
		if file, err := root.OpenFile(candidate, os.O_RDONLY|syscall.O_NONBLOCK, 0); err == nil {
			text, _ := io.ReadAll(io.LimitReader(file, maxScriptBytes)) // the task will report an error
			_ = file.Close()
			return string(text)
		}
	}
	return ""
}
