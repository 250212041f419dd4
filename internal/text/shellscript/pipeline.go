// SPDX-License-Identifier: Apache-2.0

package shellscript

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"mvdan.cc/sh/v3/syntax"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// The pieces of a checked pipeline. They call no function, since the script may export its own to another shell.
// Their errors are discarded to keep them out of the trace of `set -x`.
const (
	pipelineStart = `{ { { volley_options=$-; set +e; } 2>/dev/null; `
	stageStart    = `( ( { case $volley_options in *e*) set -e ;; esac; } 2>/dev/null; `
	// stageEnd takes the descriptor for reports, what to do before the report, and the number of the stage.
	stageEnd = ` ) %[1]d>&-; { volley_status=$?; %[2]secho "%[3]d:$volley_status" >&%[1]d; } 2>/dev/null ) `
	// awaitMore follows `head`. A writer that has nothing more to write then ends first, and its failure counts.
	awaitMore = `head -c 1 >/dev/null; `
	// pipelineEnd takes the descriptors for reports and for the output, the cases of the stages, the number of the last,
	// and what to do before the exit.
	pipelineEnd = `; } %[1]d>&1 >&%[2]d %[2]d>&- | ( { set +ex; } 2>/dev/null; volley_ended=; volley_status=0; volley_failed=; ` +
		`while IFS=: read -r volley_stage volley_code; do case $volley_stage:$volley_code:$volley_ended in %[3]sesac; ` +
		`volley_ended=$volley_ended,$volley_stage,; done; case $volley_ended in *,%[4]d,*) ;; *) exit 137 ;; esac; ` +
		`[ -z "$volley_failed" ] || echo "` + NotePrefix + `$volley_failed has failed with exit status $volley_status before a pipe" >&2; ` +
		`%[5]sexit "$volley_status" ); } %[2]d>&1 `
	// oneToTwo keeps the status 1 for the last stage.
	oneToTwo = `case $volley_status:$volley_failed in 1:?*) exit 2 ;; esac; `
)

var (
	// followsRE matches a writer that may end when its reader does, without writing again.
	followsRE       = lazyregexp.New(`\btail\b|\s(-[fF]|--follow)\b`)
	discardsErrorRE = lazyregexp.New(`2>\s*/dev/null`)
	plainWordRE     = lazyregexp.New(`^\w[\w./+-]{0,59}$|^[./][\w./+-]{1,59}$`)
)

// pipeline is a pipeline of a script, with the context that decides whether it is checked.
type pipeline struct {
	text   string // of the whole script
	stages []*syntax.Stmt
	// start is the offset of its first stage, or of the `time` before that, which is a program to some shells.
	start int
	// operators has the offsets of the pipes between the stages.
	operators      []int
	isInBackground bool
	// reservesOne says that its status is 1 only if the search at its end has found nothing, and nothing has failed.
	reservesOne bool
}

// setsPipelineOption reports whether a script has its own rule for pipelines.
func setsPipelineOption(text string, file *syntax.File) bool {
	if first, _, _ := strings.Cut(text, "\n"); strings.HasPrefix(first, "#!") && strings.Contains(first, "pipefail") {
		return true
	}
	for n := range syntax.Preorder(file) {
		isOption := programOf(n) == "set" || programOf(n) == "shopt"
		if isOption && (slices.Contains(wordsOf(n), "pipefail") || slices.Contains(wordsOf(n), "lastpipe")) {
			return true
		}
	}
	return false
}

func readsPipeStatus(file *syntax.File) bool {
	for n := range syntax.Preorder(file) {
		if word, ok := n.(*syntax.Lit); ok && word.Value == "PIPESTATUS" { // a name, also in arithmetic
			return true
		}
	}
	return false
}

// listFreeDescriptors returns those that every shell has, and that the script does not name.
func listFreeDescriptors(file *syntax.File) []int {
	free := []int{9, 8, 7, 6, 5, 4, 3}
	for n := range syntax.Preorder(file) {
		if redirect, ok := n.(*syntax.Redirect); ok {
			free = slices.DeleteFunc(free, func(fd int) bool {
				name := strconv.Itoa(fd)
				return (redirect.N != nil && redirect.N.Value == name) || redirect.Word.Lit() == name
			})
		}
	}
	return free
}

func (p *planner) newPipeline(s *syntax.Stmt) *pipeline {
	line := &pipeline{text: p.text, isInBackground: s.Background}
	line.addStages(s)
	line.start = startOf(line.stages[0])
	return line
}

func (p *pipeline) addStages(s *syntax.Stmt) {
	binary, _ := s.Cmd.(*syntax.BinaryCmd)
	if !isPipe(s.Cmd) {
		p.stages = append(p.stages, s)
		return
	}
	p.addStages(binary.X)
	p.operators = append(p.operators, int(binary.OpPos.Offset()))
	p.addStages(binary.Y)
}

func (p *pipeline) needsCheck(at place) bool {
	last := p.stages[len(p.stages)-1]
	source := p.text[p.start:endOf(last)]
	asks := at.isCondition || (at.isTested && isQuiet(last))
	switch {
	case asks && searchRE.MatchString(programOf(last.Cmd)): // it asks what was printed, often of a command that fails
		return false
	case p.isInBackground && killRE.MatchString(p.text): // $! must stay its last stage
		return false
	case strings.Contains(source, "$?"), hasBackground(last):
		return false
	}
	return slices.ContainsFunc(p.stages[:len(p.stages)-1], canFail)
}

func (p *planner) visitPipeline(line *pipeline, at place) {
	mayCheck := p.checks && !p.judgesPipelines && len(p.free) >= 2
	if !mayCheck || !line.needsCheck(at) {
		for i := range line.stages {
			p.visitStage(line, i, at)
		}
		return
	}
	reports := p.free[0]
	output := p.free[1] // of the pipeline, meanwhile
	p.insert(line.start, pipelineStart)
	for i, stage := range line.stages {
		start := startOf(stage)
		if i == 0 {
			start = line.start
		}
		beforeReport := ""
		if i > 0 && programOf(stage.Cmd) == "head" && !followsRE.MatchString(p.text[line.start:start]) {
			beforeReport = awaitMore
		}
		end := fmt.Sprintf(stageEnd, reports, beforeReport, i+1)
		p.insert(start, stageStart)
		p.visitStage(line, i, at)
		switch {
		case i == len(line.operators):
			p.insert(endOf(stage), end+line.formatEnd(reports, output))
		case isLoop(stage), !at.isTested && p.endsWithGuard(line.stages[i:i+1]): // it may end with `TEST && COMMAND`
			p.insert(line.operators[i], "; :"+end)
		default:
			p.insert(line.operators[i], end)
		}
	}
}

func (p *planner) visitStage(line *pipeline, i int, at place) {
	stage := line.stages[i]
	at.isLost = false
	if i < len(line.operators) {
		at.goesOn = true
		at.isCaptured = true
		at.isBeforePipe = true
		at.isLost = p.endsWithGuard(line.stages[i : i+1])
		if call, ok := stage.Cmd.(*syntax.CallExpr); ok { // listHarmlessStatuses excuses it
			p.visitCall(call, at)
			return
		}
	}
	p.visit(stage, at)
}

func (p *pipeline) formatEnd(reports, output int) string {
	var cases strings.Builder
	cases.WriteString("*:0:*) ;; ")
	for i, operator := range p.operators {
		stage := p.stages[i]
		number := i + 1
		fmt.Fprintf(&cases, "%d:*,%d,*", number, number+1)
		for _, status := range listHarmlessStatuses(stage, p.text[startOf(stage):operator]) {
			fmt.Fprintf(&cases, "|%d:%d:*", number, status)
		}
		name := cmp.Or(nameCommand(stage), "stage "+strconv.Itoa(number))
		fmt.Fprintf(&cases, ") ;; %d:*) volley_status=$volley_code; volley_failed='%s' ;; ", number, name)
	}
	beforeExit := ""
	if p.reservesOne {
		fmt.Fprintf(&cases, `%d:1:*) [ -n "$volley_failed" ] || volley_status=1 ;; `, len(p.stages))
		beforeExit = oneToTwo
	}
	cases.WriteString("*) volley_status=$volley_code; volley_failed= ;; ")
	return fmt.Sprintf(pipelineEnd, reports, output, cases.String(), len(p.stages), beforeExit)
}

// lastStageOf takes a pipeline.
func lastStageOf(s *syntax.Stmt) *syntax.Stmt {
	if binary, ok := s.Cmd.(*syntax.BinaryCmd); ok {
		return binary.Y
	}
	return s
}

func isLoop(stage *syntax.Stmt) bool {
	switch stage.Cmd.(type) {
	case *syntax.ForClause, *syntax.WhileClause:
		return true
	}
	return false
}

// listHarmlessStatuses returns those with which a stage says that it has found nothing.
func listHarmlessStatuses(stage *syntax.Stmt, source string) []int {
	const failedUnderXargs = 123
	switch program := programOf(stage.Cmd); {
	case searchRE.MatchString(program) && slices.Contains(wordsOf(stage.Cmd), "xargs"):
		return []int{failedUnderXargs}
	case searchRE.MatchString(program), isFindWithSearch(stage):
		return []int{1}
	case (program == "ls" || program == "find") && discardsErrorRE.MatchString(source):
		return []int{1, 2}
	}
	return nil
}

// nameCommand returns its first words, as far as they need no quotes.
func nameCommand(s *syntax.Stmt) string {
	words := wordsOf(s.Cmd)
	count := 0
	for count < min(len(words), 2) && plainWordRE.MatchString(words[count]) {
		count++
	}
	return strings.Join(words[:count], " ")
}

// startOf returns the offset of a stage, without the `!` of its pipeline.
func startOf(stage *syntax.Stmt) int {
	start := stage.End().Offset()
	if stage.Cmd != nil {
		start = stage.Cmd.Pos().Offset()
	}
	if len(stage.Redirs) > 0 {
		start = min(start, stage.Redirs[0].Pos().Offset())
	}
	return int(start)
}

// endOf returns the offset after a stage, before the text of its here-documents.
func endOf(stage *syntax.Stmt) int {
	switch command := stage.Cmd.(type) {
	case *syntax.BinaryCmd:
		return endOf(command.Y)
	case *syntax.TimeClause:
		if command.Stmt != nil {
			return endOf(command.Stmt)
		}
	}
	end := uint(0)
	if stage.Cmd != nil {
		end = stage.Cmd.End().Offset()
	}
	for _, redirect := range stage.Redirs {
		end = max(end, redirect.Word.End().Offset())
	}
	return int(end)
}
