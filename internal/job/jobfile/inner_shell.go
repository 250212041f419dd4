// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"mvdan.cc/sh/v3/syntax"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// innerScript is a text that a command hands to a further shell. Workers quote values only for the shell of `run`.
type innerScript struct {
	// reader names that shell for users: bash -c, eval, ssh.
	reader string
	// text has marks in place of placeholders.
	text string
	// quote is set if the text is no script, but a string in the program of another interpreter: it ends the string.
	quote string
}

var (
	// wrapperCommands run the rest of their line. After another program, a word such as ssh is only an argument.
	wrapperCommands = strings.Fields("builtin chrt command doas env exec ionice nice nohup setsid srun sshpass stdbuf sudo taskset time timeout xargs")
	// commandOptionRE matches the option that gives su and the like a script, which its group has if it is in the same word.
	commandOptionRE      = lazyregexp.New(`(?s)^(?:-[a-z]*c|--command|--wrap|--(?:command|wrap)=(.*))$`)
	sshOptionWithValueRE = lazyregexp.New(`^-[46AaCfGgKkMNnqsTtVvXxYy]*[BbcDEeFIiJLlmOoPpQRSWw]$`)
)

// findScriptsOfCall returns the scripts among the words of a call, and in the text that is its input.
func findScriptsOfCall(words []string, input string) (scripts []innerScript) {
	words = expandXargs(words, input)
	if len(words) > 0 && !slices.Contains(printingCommands, words[0]) {
		scripts = findScriptsOfInterpreter(words)
	}
	for _, start := range findShellStarts(words) {
		if start.isInline {
			scripts = append(scripts, innerScript{reader: start.program + " -c", text: start.operands[0]})
		} else if start.readsInput {
			scripts = append(scripts, innerScript{reader: start.program, text: input})
		}
	}
	for i, word := range words {
		if i > 0 && !slices.Contains(wrapperCommands, path.Base(words[0])) {
			break
		}
		program := path.Base(word)
		if text := scriptOfProgram(program, words[i+1:], input); text != "" {
			return append(scripts, innerScript{reader: program, text: text})
		}
	}
	return scripts
}

// scriptOfProgram returns what a program that is no shell gives to one, or "".
func scriptOfProgram(program string, args []string, input string) string {
	switch program {
	case "eval":
		return strings.Join(args, " ")
	case "trap":
		return strings.Join(args[:min(1, len(args))], "")
	case "ssh":
		host := skipSSHOptions(args)
		remote := skipSSHOptions(host[min(1, len(host)):])
		if len(remote) == 0 {
			return input
		}
		return strings.Join(remote, " ")
	case "flock", "runuser", "sbatch", "script", "sg", "su":
		for i, arg := range args {
			if option := commandOptionRE.FindStringSubmatch(arg); option != nil && option[1] != "" {
				return option[1]
			} else if option != nil && i+1 < len(args) {
				return args[i+1]
			}
		}
	}
	return ""
}

func skipSSHOptions(args []string) []string {
	for len(args) > 0 && strings.HasPrefix(args[0], "-") {
		if sshOptionWithValueRE.MatchString(args[0]) && len(args) > 1 {
			args = args[1:]
		}
		args = args[1:]
	}
	return args
}

// findScriptsOfScript returns those that the commands of a script hand on.
func findScriptsOfScript(script string) (scripts []innerScript) {
	file := parseShellScript(script)
	if file == nil {
		return nil
	}
	expandMarkedVariables(file)
	piped := map[*syntax.Stmt]string{}
	for n := range syntax.Preorder(file) {
		switch n := n.(type) {
		case *syntax.BinaryCmd:
			if n.Op == syntax.Pipe || n.Op == syntax.PipeAll {
				piped[n.Y] = printedText(n.X)
			}
		case *syntax.Stmt:
			scripts = append(scripts, findScriptsOfCall(wordsOfCall(n), piped[n]+redirectedText(n))...)
		}
	}
	return scripts
}

// withNestedScripts adds those that the scripts hand on, at any depth.
func withNestedScripts(scripts []innerScript) []innerScript {
	for i := 0; i < len(scripts); i++ {
		if scripts[i].quote == "" {
			scripts = append(scripts, findScriptsOfScript(scripts[i].text)...)
		}
	}
	return scripts
}

// redirectedText returns the here-documents and here-strings of a statement.
func redirectedText(statement *syntax.Stmt) (text string) {
	for _, redirect := range statement.Redirs {
		if redirect.Hdoc != nil {
			text += unquoteParts(redirect.Hdoc.Parts, escapeInQuotesRE)
		} else if redirect.Op == syntax.WordHdoc {
			text += unquoteParts(redirect.Word.Parts, escapeOutsideQuotesRE)
		}
	}
	return text
}

// printedText returns what a statement prints, if it is in the script.
func printedText(statement *syntax.Stmt) string {
	switch words := wordsOfCall(statement); {
	case len(words) == 0:
	case slices.Contains(printingCommands, words[0]):
		return strings.Join(words[1:], " ")
	case words[0] == "cat":
		return redirectedText(statement)
	}
	return ""
}

// innerPlace is a placeholder within an inner script.
type innerPlace struct {
	sharding.Placeholder
	script innerScript
	mark   string
	// format is nil if it has none.
	format *sharding.Format
	// quoted is the script with the value quoted for this place; nil if none can be.
	quoted *sharding.Template
}

// findInnerPlaces returns those of all programs of a job, at any depth. A placeholder is there once for each shell.
func findInnerPlaces(spec *volleyv1.JobSpec) (places []innerPlace) {
	var marks valueMarks
	var scripts []innerScript
	addProgram := func(command []string, run string) {
		if kind, err := sharding.ScriptOf(run); err == nil && kind.Shell {
			scripts = append(scripts, findScriptsOfScript(marks.markText(run))...)
		}
		scripts = append(scripts, findScriptsOfCall(slices.Concat(spec.GetContainer().GetEntrypoint(), marks.markWords(command)), "")...)
	}
	addProgram(spec.GetCommand(), spec.GetRun())
	for _, group := range spec.GetMultiNode().GetGroups() {
		addProgram(group.GetCommand(), group.GetRun())
	}
	for _, script := range withNestedScripts(scripts) {
		for _, mark := range valueMarkRE.FindAllStringSubmatch(script.text, -1) {
			number, err := strconv.Atoi(mark[1])
			isMeantAsCode := script.quote == "" && strings.TrimSpace(script.text) == mark[0]
			if err == nil && number < len(marks.placeholders) && !isMeantAsCode {
				places = append(places, newInnerPlace(marks.placeholders[number], script, mark[0]))
			}
		}
	}
	return places
}

func newInnerPlace(p sharding.Placeholder, script innerScript, mark string) innerPlace {
	place := innerPlace{Placeholder: p, script: script, mark: mark}
	if format, ok := sharding.ParseFormat(p.Format); ok {
		place.format = &format
	}
	place.quoted, _ = sharding.ParseShellTemplate(strings.ReplaceAll(sharding.EscapeTemplate(script.text), mark, "{value}")) // see innerPlace
	return place
}

// findCode returns a text that a point has for this place, and that the shell would not take as it is.
func (p *innerPlace) findCode(point sharding.Point) (text string, isFound bool) {
	value, _ := point.Get(p.Name)
	texts := []string{value.String()}
	if p.format.MakesWords() {
		texts, _ = p.format.AppendWords(nil, point, p.Name) // a value that does not fit its format never gets here
	} else if p.format != nil && value.Present() {
		texts[0], _ = p.format.Apply(value.String())
	}
	if i := slices.IndexFunc(texts, p.needsQuoting); i >= 0 {
		return texts[i], true
	}
	return "", false
}

func (p *innerPlace) needsQuoting(text string) bool {
	if p.script.quote != "" {
		return strings.Contains(text, p.script.quote)
	}
	if !strings.ContainsAny(text, " \t\n|&;<>()$`\\\"'*?[{") && strings.IndexAny(text, "#~") != 0 {
		return false
	}
	if p.quoted == nil {
		return true
	}
	quoted, err := p.quoted.Execute(func(string) (string, bool) { return text, true })
	return err != nil || quoted != strings.ReplaceAll(p.script.text, p.mark, text)
}

// checkInnerShells refuses a job in which an inner shell would interpret a value of its sweep or its records. Jobs whose
// values need no quotes there run as they are written, and so keep their results. It reads all records, if it has to.
func checkInnerShells(ctx context.Context, r *report, spec *volleyv1.JobSpec, root *node, data *mapData) {
	sc := specScope(spec)
	places := slices.DeleteFunc(findInnerPlaces(spec), func(p innerPlace) bool { return sharding.BuiltinName(p.Name) })
	if len(places) == 0 {
		return
	}
	refuse := func(p *innerPlace, name, value string) {
		label := sc.columns.labelOf(name)
		hint := fmt.Sprintf(`pass it as an argument, as in bash -c '… "$1" …' _ {%s}, or read "$VOLLEY_PARAM_%s" there`, label, strings.ToUpper(name))
		if p.script.reader == "ssh" {
			hint = fmt.Sprintf(`quote it for the host's shell, as bash does in ssh HOST "PROGRAM $(printf %%q {%s})"`, label)
		} else if p.script.quote != "" || strings.HasPrefix(p.script.reader, shellOfInterpreter) {
			hint = fmt.Sprintf("let the program read the variable VOLLEY_PARAM_%s, or take {%s} as an argument", strings.ToUpper(name), label)
		}
		message := fmt.Sprintf("%s would run the value of {%s} as code: %s", p.script.reader, label, value)
		r.add(newDiagnostic(programLocation(root), "", message, hint))
	}
	if spec.GetSpace().GetMap().GetGrow() != nil {
		refuse(&places[0], places[0].Name, "tasks may add any record")
		return
	}
	visitValues(ctx, spec, data, func(point sharding.Point) (goesOn bool) {
		for i := range places {
			if text, isFound := places[i].findCode(point); isFound {
				name := places[i].Name
				if sc.meansAllParams(name) {
					name = point.Names()[0] // its only one
				}
				refuse(&places[i], name, strconv.Quote(clip(text, 100)))
				return false
			}
		}
		return true
	})
}

// visitValues calls visit with each record of a map, or with a point for each value that a sweep lists.
func visitValues(ctx context.Context, spec *volleyv1.JobSpec, data *mapData, visit func(sharding.Point) (goesOn bool)) {
	for _, p := range sweepParamsOf(spec.GetSpace().GetSweep()) {
		for _, value := range p.values {
			point, err := sharding.NewPoint([]string{p.alias}, []sharding.Value{sharding.ValueOf(value)})
			if err != nil || !visit(point) {
				return
			}
		}
	}
	if data.dataSet() == nil {
		return
	}
	records := data.set.NewReader(ctx)
	defer records.Close() //nolint:errcheck // only read
	records.SkipFileChecks()
	for i := uint64(0); i < data.set.Records() && ctx.Err() == nil; i++ {
		if point, err := records.Point(i); err == nil && !visit(point) { // the task of a damaged record fails
			return
		}
	}
}
