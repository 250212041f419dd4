// SPDX-License-Identifier: Apache-2.0

package shellscript

import (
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
	// pipelineEnd takes the descriptors for reports and for the output, the cases of the stages, and the number of the last.
	pipelineEnd = `; } %[1]d>&1 >&%[2]d %[2]d>&- | ( { set +ex; } 2>/dev/null; volley_ended=; volley_status=0; volley_failed=; ` +
		`while IFS=: read -r volley_stage volley_code; do case $volley_stage:$volley_code:$volley_ended in %[3]sesac; ` +
		`volley_ended=$volley_ended,$volley_stage,; done; case $volley_ended in *,%[4]d,*) ;; *) exit 137 ;; esac; ` +
		`[ -z "$volley_failed" ] || echo "` + NotePrefix + `$volley_failed has failed with exit status $volley_status before a pipe" >&2; ` +
		`exit "$volley_status" ); } %[2]d>&1 `
)

var (
	// judgesPipelinesRE matches a script that has its own rule for pipelines.
	judgesPipelinesRE = lazyregexp.New(`pipefail|PIPESTATUS|lastpipe`)
	// searchRE matches the programs whose status 1 is an answer: nothing was found, or the files differ.
	searchRE = lazyregexp.New(`^(\w*grep|rg|diff|cmp)$`)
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
	operators []int
	// isTested says that the script asks for its status.
	isTested, isInBackground bool
}

func planPipelineChecks(text string, file *syntax.File) (edits []edit) {
	if !strings.Contains(text, "|") || judgesPipelinesRE.MatchString(text) {
		return nil
	}
	free := listFreeDescriptors(file)
	if len(free) < 2 {
		return nil
	}
	for _, p := range findPipelines(text, file) {
		if p.needsCheck() {
			edits = append(edits, p.planCheck(free[0], free[1])...)
		}
	}
	return edits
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

// findPipelines leaves out those whose status the shell discards, as in `echo $(a | b)`.
func findPipelines(text string, file *syntax.File) (found []*pipeline) {
	isTested := map[*syntax.Stmt]bool{}
	isPart := map[*syntax.Stmt]bool{}
	timedFrom := map[*syntax.Stmt]syntax.Pos{}
	markTested := func(statements ...*syntax.Stmt) {
		for _, s := range statements {
			isTested[s] = true
		}
	}
	syntax.Walk(file, func(n syntax.Node) bool {
		switch n := n.(type) {
		case *syntax.ProcSubst, *syntax.Redirect, *syntax.DeclClause, *syntax.WordIter, *syntax.TestClause:
			return false
		case *syntax.CallExpr:
			return len(n.Args) == 0
		case *syntax.CmdSubst:
			return !n.Backquotes || !strings.Contains(sourceOf(text, n), `\`) // the parser's offsets ignore those escapes
		case *syntax.IfClause:
			markTested(n.Cond...)
		case *syntax.WhileClause:
			markTested(n.Cond...)
		case *syntax.TimeClause:
			timedFrom[n.Stmt] = n.Pos()
		case *syntax.Stmt:
			binary, isBinary := n.Cmd.(*syntax.BinaryCmd)
			switch {
			case !isBinary:
			case !isPipe(binary):
				markTested(binary.X)
				isTested[binary.Y] = isTested[n]
			case !isPart[n]:
				p := &pipeline{text: text, isTested: isTested[n] || n.Negated, isInBackground: n.Background}
				p.addStages(n, isPart)
				p.start = startOf(p.stages[0])
				if at, isTimed := timedFrom[n]; isTimed {
					p.start = int(at.Offset())
				}
				found = append(found, p)
			}
		}
		return true
	})
	return found
}

// addStages notes in isPart the statements that only join stages.
func (p *pipeline) addStages(s *syntax.Stmt, isPart map[*syntax.Stmt]bool) {
	binary, _ := s.Cmd.(*syntax.BinaryCmd)
	if !isPipe(s.Cmd) {
		p.stages = append(p.stages, s)
		return
	}
	isPart[s] = true
	p.addStages(binary.X, isPart)
	p.operators = append(p.operators, int(binary.OpPos.Offset()))
	p.addStages(binary.Y, isPart)
}

func (p *pipeline) needsCheck() bool {
	last := p.stages[len(p.stages)-1]
	source := p.text[p.start:endOf(last)]
	switch {
	case p.isTested && searchRE.MatchString(programOf(last.Cmd)): // it asks what was printed, often of a command that fails
		return false
	case p.isInBackground && killRE.MatchString(p.text): // $! must stay its last stage
		return false
	case strings.Contains(source, "$?"), hasBackground(last):
		return false
	}
	return slices.ContainsFunc(p.stages[:len(p.stages)-1], canFail)
}

// planCheck takes the descriptors for the reports of the stages, and for the pipeline's output meanwhile.
func (p *pipeline) planCheck(reports, output int) []edit {
	edits := []edit{insertion(p.start, pipelineStart)}
	cases := "*:0:*) ;; "
	for i, stage := range p.stages {
		number := i + 1
		start := startOf(stage)
		if i == 0 {
			start = p.start
		}
		beforeReport := ""
		if i > 0 && programOf(stage.Cmd) == "head" && !followsRE.MatchString(p.text[p.start:start]) {
			beforeReport = awaitMore
		}
		end := fmt.Sprintf(stageEnd, reports, beforeReport, number)
		edits = append(edits, insertion(start, stageStart))
		if number == len(p.stages) {
			cases += "*) volley_status=$volley_code; volley_failed= ;; "
			return append(edits, insertion(endOf(stage), end+fmt.Sprintf(pipelineEnd, reports, output, cases, number)))
		}
		if isLoop(stage) { // its last round may end with `test && command`
			end = "; :" + end
		}
		edits = append(edits, insertion(p.operators[i], end))
		cases += fmt.Sprintf("%d:*,%d,*", number, number+1)
		for _, status := range listHarmlessStatuses(stage, p.text[start:p.operators[i]]) {
			cases += fmt.Sprintf("|%d:%d:*", number, status)
		}
		cases += fmt.Sprintf(") ;; %d:*) volley_status=$volley_code; volley_failed='%s' ;; ", number, nameStage(stage, number))
	}
	return edits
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
	case searchRE.MatchString(program):
		return []int{1}
	case (program == "ls" || program == "find") && discardsErrorRE.MatchString(source):
		return []int{1, 2}
	}
	return nil
}

// nameStage returns its first words, as far as they need no quotes.
func nameStage(stage *syntax.Stmt, number int) string {
	words := wordsOf(stage.Cmd)
	count := 0
	for count < min(len(words), 2) && plainWordRE.MatchString(words[count]) {
		count++
	}
	if count == 0 {
		return "stage " + strconv.Itoa(number)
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
	end := uint(0)
	if stage.Cmd != nil {
		end = stage.Cmd.End().Offset()
	}
	for _, redirect := range stage.Redirs {
		end = max(end, redirect.Word.End().Offset())
	}
	return int(end)
}
