// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"path/filepath"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"

	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

var (
	// seedNameRE matches the parameters that only count repetitions.
	seedNameRE = lazyregexp.New(`(?i)seed|^(rep|repeat|repetition|replicate|run|trial)s?$`)
	// ownVariableRE matches a program that may learn its point or its index without any argument.
	ownVariableRE = lazyregexp.New(`VOLLEY_|_ARRAY_(INDEX|TASK_ID)|\b(import|from) volley\b`)
	// argumentNameRE matches the parameters of a shell that hold its arguments.
	argumentNameRE = lazyregexp.New(`^([1-9]\d*|[@*#]|BASH_ARG[VC]|argv)$`)
	// setupFileRE matches the files that scripts source only for their environment.
	setupFileRE     = lazyregexp.New(`(^|/)(activate|conda\.sh|\.bashrc|\.?(bash_)?profile|\.env)$`)
	changesFolderRE = lazyregexp.New(`\b(cd|pushd)\s`)
)

// checkParametersAreRead finds a sweep whose command is a shell script that cannot learn the values, so that all points
// would do the same. In doubt it finds nothing. Paths in the command start at base.
func checkParametersAreRead(r *report, spec *volleyv1.JobSpec, root *node, base string, texts []programText) {
	names := listVaryingParameters(spec.GetSpace().GetSweep())
	if len(names) == 0 || hasOtherWayForValues(spec, texts) {
		return
	}
	scripts := &scriptReader{base: base, changesFolder: changesFolderRE.MatchString(texts[0].text)}
	var marks valueMarks
	if kind, err := sharding.ScriptOf(spec.GetRun()); err != nil || !kind.Shell {
		return
	}
	isUnread := scripts.callDropsValues(marks.markWords(spec.GetCommand()))
	if spec.GetRun() != "" {
		isUnread = startsProgram(spec.GetRun()) && scripts.scriptDropsValues(marks.markText(spec.GetRun()))
	}
	if !isUnread {
		return
	}
	script := "the command"
	if len(scripts.files) > 0 {
		script = scripts.files[0]
	}
	message := clip(script, 200) + " uses neither its arguments nor Volley's variables, so nothing reads " + clip(strings.Join(names, ", "), 200)
	r.warn(programLocation(root), finding.ParametersNotRead.New(names[0], message))
}

// startsProgram is false for a stand-in such as `echo ok`, with which users try their points. It computes nothing that could be wrong.
func startsProgram(script string) bool {
	file := parseShellScript(script)
	if file == nil {
		return true
	}
	for n := range syntax.Preorder(file) {
		call, isCall := n.(*syntax.CallExpr)
		if isCall && len(call.Args) > 0 && !slices.Contains([]string{"echo", "true", ":", "sleep"}, call.Args[0].Lit()) {
			return true
		}
	}
	return false
}

// listVaryingParameters returns the written names of those that have several values, and are no seeds.
func listVaryingParameters(sweep *volleyv1.Sweep) (names []string) {
	for _, p := range sweepParamsOf(sweep) {
		differs := func(v *volleyv1.Value) bool { return sharding.ValueOf(v) != sharding.ValueOf(p.values[0]) }
		varies := len(p.values) == 0 || slices.ContainsFunc(p.values, differs)
		if varies && !p.isRepeat && !seedNameRE.MatchString(p.written) {
			names = append(names, p.written)
		}
	}
	return names
}

// hasOtherWayForValues reports whether tasks may differ by more than the placeholders in `command` and `run`.
func hasOtherWayForValues(spec *volleyv1.JobSpec, texts []programText) bool {
	sweep := spec.GetSpace().GetSweep()
	reads := sharding.ReadsOfPrograms(spec)
	ways := []bool{
		reads.GetParams(), reads.GetIndex(), len(sweep.GetConfigFiles()) > 0, sweep.GetWandb() != nil,
		spec.GetJobInputs() != nil, spec.GetCheckpoint().GetFrom() != "", spec.GetContainer() != nil,
		len(spec.GetMultiNode().GetGroups()) > 0, isMadeByPython(texts[0].text),
		slices.ContainsFunc(spec.GetEnv(), func(v *volleyv1.EnvVar) bool { return hasPlaceholder(v.GetValue()) }),
		slices.ContainsFunc(texts, func(t programText) bool { return ownVariableRE.MatchString(t.text) }),
	}
	return slices.Contains(ways, true)
}

// scriptReader follows marked values into the shell scripts that a command starts.
type scriptReader struct {
	base          string
	changesFolder bool
	// files are the scripts that were found to use no argument.
	files []string
}

// scriptDropsValues reports whether all values in a script go to scripts that drop them.
func (s *scriptReader) scriptDropsValues(script string) bool {
	file := parseShellScript(script)
	if file == nil {
		return false
	}
	left := countMarks(script)
	for n := range syntax.Preorder(file) {
		if statement, ok := n.(*syntax.Stmt); ok {
			if words := wordsOfCall(statement); s.callDropsValues(words) {
				left -= countMarks(words...)
			}
		}
	}
	return left == 0
}

// callDropsValues reports whether a call starts a shell script, and has values only among the arguments that this ignores.
func (s *scriptReader) callDropsValues(words []string) bool {
	if len(words) == 0 {
		return false
	}
	start := shellStart{operands: words}
	isStarter := shellProgramRE.MatchString(words[0]) || slices.Contains(wrapperCommands, words[0])
	if starts := findShellStarts(words); len(starts) > 0 && isStarter {
		start = starts[0]
	}
	if start.readsInput || countMarks(words...) > countMarks(start.operands...) {
		return false
	}
	script := start.operands[0]
	if start.isInline {
		hasValueAsName := len(start.operands) > 1 && countMarks(start.operands[1]) > 0 // it is $0
		return !hasValueAsName && !mayUseArguments(script) && s.scriptDropsValues(script)
	}
	text := s.readFile(script)
	isShellScript := start.program != "" || (strings.Contains(script, "/") && shellShebangRE.MatchString(text))
	if text == "" || !isShellScript {
		return false
	}
	if mayUseArguments(text) || ownVariableRE.MatchString(withoutCommentLines(text)) {
		return false
	}
	s.files = append(s.files, script)
	return true
}

// readFile returns "" unless it is certain that tasks run this text.
func (s *scriptReader) readFile(name string) string {
	if s.changesFolder || filepath.IsAbs(name) {
		return ""
	}
	text := readPrefix(filepath.Join(s.base, name), maxSearchedFile)
	if len(text) == maxSearchedFile {
		return ""
	}
	return string(text)
}

// mayUseArguments is true in doubt.
func mayUseArguments(script string) (uses bool) {
	file := parseShellScript(script)
	if file == nil {
		return true
	}
	syntax.Walk(file, func(n syntax.Node) bool {
		uses = uses || nodeUsesArguments(n)
		_, hasOwnArguments := n.(*syntax.FuncDecl)
		return !hasOwnArguments
	})
	return uses
}

// nodeUsesArguments looks at one node of a script, and not at those within it.
func nodeUsesArguments(n syntax.Node) bool {
	switch n := n.(type) {
	case *syntax.ParamExp:
		return n.Excl || n.Param == nil || argumentNameRE.MatchString(n.Param.Value)
	case *syntax.WordIter:
		return !n.InPos.IsValid() // for word; do
	case *syntax.Stmt:
		switch words := wordsOfCall(n); {
		case len(words) == 0:
		case words[0] == "getopts":
			return true
		case words[0] == "eval" || words[0] == "trap":
			return strings.Contains(strings.Join(words, " "), "$")
		case words[0] == "." || words[0] == "source": // the file sees the same arguments
			return len(words) == 2 && !setupFileRE.MatchString(words[1])
		}
	}
	return false
}
