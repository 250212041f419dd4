// SPDX-License-Identifier: Apache-2.0

package resumeargs

import (
	"cmp"
	"errors"
	"path"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

var errNoPlace = errors.New(`cannot tell which command of the script gets them: write "$@" in their place`)

// helperCommands prepare a run or handle its log, so the words are not for them.
var helperCommands = strings.Fields(". cat cd cp date echo exit ln ls mkdir module mv nvidia-smi printf rm set sleep source tee ulimit umask unset")

// Check returns an error if a program of the job has no place for its resume arguments.
func Check(spec *volleyv1.JobSpec) error {
	if len(spec.GetCheckpoint().GetResumeArgs()) == 0 {
		return nil
	}
	err := checkProgram(spec.GetCommand(), spec.GetRun())
	for _, g := range spec.GetMultiNode().GetGroups() {
		err = cmp.Or(err, checkProgram(g.GetCommand(), g.GetRun()))
	}
	return err
}

func checkProgram(command []string, run string) error {
	if n := len(command); n >= 3 && slices.Contains([]string{"sh", "bash", "dash", "zsh"}, path.Base(command[0])) &&
		strings.HasPrefix(command[1], "-") && strings.HasPrefix(command[n-2], "-") && strings.HasSuffix(command[n-2], "c") {
		return errors.New("a shell does not pass on the words after its line: write that line as `run:`")
	}
	script, _ := sharding.ScriptOf(run) // a bad #! line has its own error
	if run == "" || !script.Shell {
		return nil
	}
	_, err := InsertIntoScript(run, nil)
	return err
}

// InsertIntoScript returns a shell script that has the words as "$@" if it reads that, and otherwise after the
// arguments of its only program.
func InsertIntoScript(script string, words []string) (string, error) {
	var quoted strings.Builder
	for _, word := range words {
		quoted.WriteString(" '" + strings.ReplaceAll(word, "'", `'\''`) + "'")
	}
	readsArgs := strings.Contains(script, "$@")
	var ends []uint
	if file, err := syntax.NewParser().Parse(strings.NewReader(script), ""); err == nil {
		ends, readsArgs = findPrograms(file)
	}
	switch {
	case readsArgs:
		return "set --" + quoted.String() + "; " + script, nil // errors keep their line numbers
	case len(ends) != 1:
		return "", errNoPlace
	}
	return script[:ends[0]] + quoted.String() + script[ends[0]:], nil
}

// findPrograms returns the offsets at which the arguments of a script's programs end, and whether it reads its own.
func findPrograms(file *syntax.File) (ends []uint, readsArgs bool) {
	substitutionEnd := uint(0)
	syntax.Walk(file, func(node syntax.Node) bool {
		switch n := node.(type) {
		case *syntax.FuncDecl:
			return false // it has its own arguments
		case *syntax.CmdSubst:
			substitutionEnd = max(substitutionEnd, n.End().Offset())
		case *syntax.ParamExp:
			readsArgs = readsArgs || n.Param != nil && slices.Contains([]string{"@", "*", "1"}, n.Param.Value)
		case *syntax.CallExpr:
			if len(n.Args) > 0 && n.Pos().Offset() >= substitutionEnd && !slices.Contains(helperCommands, n.Args[0].Lit()) {
				ends = append(ends, n.End().Offset())
			}
		}
		return true
	})
	return ends, readsArgs
}
