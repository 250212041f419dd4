// SPDX-License-Identifier: Apache-2.0

package usualwords

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// Line is a command line, without the name of the program.
type Line struct {
	// Args are for the parser.
	Args []string
	// UnknownFlag is the first flag that the parser will refuse, with its dashes; empty: none.
	UnknownFlag string
	// Refusal names Volley's words for an unknown command or flag. It is nil if there are none to name.
	Refusal error

	typed []string
	// unread are the words that are not yet in Args.
	unread []string
	// command is the last that the line names.
	command *cobra.Command
	// arguments are the positions in typed of the command's arguments, up to `--` or UnknownFlag.
	arguments []int
}

// Translate replaces the synonyms in the words that follow a command, usually the root.
func Translate(command *cobra.Command, typed []string) *Line {
	l := &Line{Args: []string{}, typed: typed, unread: typed, command: command}
	for len(l.unread) > 0 {
		word := l.unread[0]
		switch {
		case word == "--":
			l.keepRest()
		case isFlag(word) && findFlag(l.command, word) != nil:
			l.keepFlag()
		case !l.command.HasParent(), l.command.HasSubCommands() && !isFlag(word):
			l.readCommand()
		case isFlag(word):
			l.readUnknownFlag()
		default:
			l.arguments = append(l.arguments, len(typed)-len(l.unread))
			l.keepWords(1)
		}
	}
	return l
}

func (l *Line) keepWords(n int) {
	n = min(n, len(l.unread))
	l.Args = append(l.Args, l.unread[:n]...)
	l.unread = l.unread[n:]
}

func (l *Line) keepRest() { l.keepWords(len(l.unread)) }

// keepFlag keeps a known flag with its value.
func (l *Line) keepFlag() {
	if takesNextWord(l.command, l.unread[0]) {
		l.keepWords(1)
	}
	l.keepWords(1)
}

// replaceWords puts words in place of the next n, to be read in their turn.
func (l *Line) replaceWords(n int, words ...string) { l.unread = slices.Concat(words, l.unread[n:]) }

func (l *Line) readCommand() {
	word := l.unread[0]
	if sub := findSubcommand(l.command, word); sub != nil {
		l.command = sub
		l.keepWords(1)
		if sub.Flags().Lookup(SbatchFlag) != nil {
			l.readScriptLine()
		}
		return
	}
	if word == "help" && !l.command.HasParent() { // the name of a command follows
		l.keepWords(1)
		return
	}
	words, advice := translateCommand(l.command, word, l.unread[1:])
	if advice != "" {
		l.Refusal = fmt.Errorf("unknown command %q; %s", word, advice)
	}
	switch {
	case words == nil:
		l.keepRest()
	case l.typed[0] == "help":
		l.replaceWords(1, slices.DeleteFunc(words, isFlag)...)
	default:
		l.replaceWords(1, words...)
	}
}

// readScriptLine parts the flags from the arguments of a batch script, if the line names one.
func (l *Line) readScriptLine() {
	if arranged := arrangeScriptLine(l.command, l.unread); arranged != nil {
		l.typed = slices.Concat(l.typed[:len(l.typed)-len(l.unread)], arranged)
		l.unread = arranged
	}
}

func (l *Line) readUnknownFlag() {
	name, attached := splitFlag(l.unread[0])
	value, width := l.peekValue(attached)
	s, isKnown := findFlagSynonym(l.command, name)
	if !isKnown || s.advice != "" {
		l.refuseFlag(name, cmp.Or(s.advice, adviseOnKey(l.command, name, value)))
		return
	}
	if s.implies != "" && !l.hasFlag(s.implies) {
		l.Args = append(l.Args, s.implies)
	}
	target, given := splitFlag(s.means)
	prefix, isPart := strings.CutSuffix(given, "…")
	isSwitch := !isPart && (given != "" || !needsValue(findFlag(l.command, target)))
	switch {
	case isSwitch && attached == "":
		l.replaceWords(1, s.means)
	case isSwitch && attached[0] != '=': // a group, as in -aq
		l.replaceWords(1, s.means, "-"+attached)
	case isSwitch && given != "":
		l.refuseFlag(name, "write "+s.means)
	case value == "", isPart && l.hasFlag(target):
		l.refuseFlag(name, "write "+target+" "+strings.TrimPrefix(prefix, "=")+"VALUE")
	default:
		l.replaceWords(width, target+cmp.Or(prefix, "=")+value)
	}
}

// peekValue returns what would be the value of the next flag, and how many words both have together.
func (l *Line) peekValue(attached string) (value string, width int) {
	if attached != "" || len(l.unread) == 1 || strings.HasPrefix(l.unread[1], "--") {
		return strings.TrimPrefix(attached, "="), 1
	}
	return l.unread[1], 2
}

// hasFlag reports whether the line has a long flag so far or as typed, with any value.
func (l *Line) hasFlag(flag string) bool {
	name, _ := splitFlag(flag)
	for _, word := range slices.Concat(l.Args, l.unread) {
		if word == "--" {
			break
		}
		if word == name || strings.HasPrefix(word, name+"=") {
			return true
		}
	}
	return false
}

// refuseFlag ends the translation, since nobody knows whether the next word is a value. advice may be empty.
func (l *Line) refuseFlag(name, advice string) {
	l.UnknownFlag = name
	if advice != "" {
		l.Refusal = fmt.Errorf("unknown flag: %s; %s", name, advice)
	}
	l.keepRest()
}

// AddMissingDashes returns the typed line for a shell, with the `--` that it lacks before a program. It is empty if it
// lacks none. It guesses from files and PATH, so it is only for a line that has been refused.
func (l *Line) AddMissingDashes() string {
	if !isAmong(l.command, jobCommands) || slices.Contains(l.typed, "--") {
		return ""
	}
	candidates := l.arguments
	if isAmong(l.command, "run submit") { // the others have parameters or files first
		candidates = candidates[:min(len(candidates), 1)]
	}
	for _, at := range candidates {
		program := guessProgram(l.typed[at], l.command.Name() == "map")
		if program == nil {
			continue
		}
		before := l.typed[:at]
		after := l.typed[at+1:]
		// A script alone among Volley's flags stands where a job file would. Short flags are too often its own.
		isAlone := l.UnknownFlag == "" && at == l.arguments[len(l.arguments)-1]
		if isAlone && len(after) > 0 && strings.HasPrefix(after[0], "--") {
			before = slices.Concat(before, after)
			after = nil
		}
		return joinForShell(slices.Concat([]string{l.command.Root().Name()}, before, []string{"--"}, program, after))
	}
	return ""
}
