// SPDX-License-Identifier: Apache-2.0

package oneline

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"

	"github.com/volley-batch/volley/internal/job/jobfile"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	"github.com/volley-batch/volley/sharding"
)

var (
	assignmentRE = lazyregexp.New(`^[A-Za-z_]\w*=`)
	shellRE      = lazyregexp.New(`^(.*/)?(ba|da|a|k|mk|z)?sh$`)
	// scriptOptionRE matches the option after which a shell takes its script: -c, -ec, -lc.
	scriptOptionRE = lazyregexp.New(`^-[a-z]*c$`)
	// namedOptionRE matches the option before errexit or pipefail.
	namedOptionRE = lazyregexp.New(`^-[a-z]*[oO]$`)
	scriptFileRE  = lazyregexp.New(`^[^-{}=][^{}=\s]*\.(py|sh|bash|sbatch|slurm|[Rr]|jl|pl|rb|m?js|ts|lua|jar)$`)
	pythonRE      = lazyregexp.New(`^(.*/)?(python[\d.]*|torchrun)$`)
	positionalRE  = lazyregexp.New(`\$\{?[0-9@*]|\bfor \w+;? *do\b|\bgetopts\b`)
	zerothRE      = lazyregexp.New(`\$\{?0`)
	// openPlaceholderRE and closedPlaceholderRE match the two ends of {Sample ID}.
	openPlaceholderRE   = lazyregexp.New(`(^|[^$])\{[^\s{}]+$`)
	closedPlaceholderRE = lazyregexp.New(`^[^\s{}]+\}`)
	// preludeRE matches what a shell line does before its real work.
	preludeRE = lazyregexp.New(`^(cd|set|export|source|\.|mkdir|sleep|test|\[|env|time|nice|nohup|timeout|exec|uv|run|-.*|[\d.]+[smh]?|\w+=.*)$`)
)

// command is what follows `--`.
type command struct {
	// env has the NAME=VALUE before the program, and those of --env.
	env []string
	// words are the program and its arguments or, with a shebang, the one line for that shell.
	words   []string
	shebang string
}

// chooseShell returns the shell for lines that name none. An image may lack bash.
func chooseShell(hasImage bool) string {
	if _, err := exec.LookPath("bash"); err != nil || hasImage {
		return "sh"
	}
	return "bash"
}

// parseCommand takes a single word with spaces or operators for a line of that shell.
func parseCommand(words []string, shell string) command {
	c := command{words: slices.Clone(words)}
	for len(c.words) > 1 && assignmentRE.MatchString(c.words[0]) {
		c.env = append(c.env, c.words[0])
		c.words = c.words[1:]
	}
	if len(c.words) == 1 && jobfile.IsShellLine(c.words[0]) {
		c.shebang = spellShebang([]string{shell})
	}
	c.words = wrapShellFunction(c.words)
	if _, script := c.findShellScript(); script >= 0 && script+1 < len(c.words) && c.words[script] == "--" {
		c.words = slices.Delete(c.words, script, script+1)
	}
	return c
}

// wrapShellFunction has bash call a function of `export -f`, and leaves other commands as they are.
func wrapShellFunction(words []string) []string {
	if _, isFunction := os.LookupEnv("BASH_FUNC_" + words[0] + "%%"); !isFunction {
		return words
	}
	return slices.Concat([]string{"bash", "-c", words[0] + ` "$@"`}, words)
}

// checkBraces refuses a placeholder such as {Sample ID} that the shell has cut at its space.
func (c *command) checkBraces() error {
	hasBraces := func(word string) bool { return strings.ContainsAny(word, "{}") }
	for i, word := range c.words {
		if !openPlaceholderRE.MatchString(word) {
			continue
		}
		next := i + 1 + slices.IndexFunc(c.words[i+1:], hasBraces)
		if next > i && closedPlaceholderRE.MatchString(c.words[next]) {
			return fmt.Errorf("a placeholder with a space needs quotes: write %s", sharding.ShellQuote(strings.Join(c.words[i:next+1], " ")))
		}
	}
	return nil
}

// checkOperators refuses a lone > or | after a value. GNU parallel gives it to a shell, and xargs to the program.
func (c *command) checkOperators() error {
	first := slices.IndexFunc(c.words, func(word string) bool { return len(listPlaceholders(word)) > 0 })
	if first < 0 {
		return nil
	}
	for i := first + 1; i < len(c.words)-1; i++ {
		isValueOfOption := strings.HasPrefix(c.words[i-1], "-")
		if slices.Contains([]string{">", ">>", "2>", "<", "|", "&&", "||"}, c.words[i]) && !isValueOfOption {
			return fmt.Errorf(`%s would be an argument of %s; for the shell, put the whole command in one pair of quotes, in which \%s stays an argument`,
				sharding.ShellQuote(c.words[i]), c.words[0], c.words[i])
		}
	}
	return nil
}

func spellShebang(shell []string) string {
	switch {
	case filepath.IsAbs(shell[0]):
		return "#!" + strings.Join(shell, " ")
	case shell[0] == "sh":
		return "#!/bin/" + strings.Join(shell, " ")
	}
	return "#!/usr/bin/env " + strings.Join(shell, " ")
}

// findShellScript returns the places of the shell and its script in `sh -c SCRIPT`, or -1 for both.
func (c *command) findShellScript() (shell, script int) {
	shell = slices.IndexFunc(c.words, shellRE.MatchString)
	for i := shell + 1; shell >= 0 && i+1 < len(c.words); i++ {
		if scriptOptionRE.MatchString(c.words[i]) {
			return shell, i + 1
		}
		if !strings.HasPrefix(c.words[i], "-") && !namedOptionRE.MatchString(c.words[i-1]) {
			break
		}
	}
	return -1, -1
}

// quoteValuesInScript turns `sh -c SCRIPT` into a line for that shell if SCRIPT has one of the placeholders, since only
// there are values quoted. A script that is nothing but a placeholder is meant to be code. For any other inner shell,
// the loader checks the values.
func (c *command) quoteValuesInScript(names []string) {
	shell, at := c.findShellScript()
	if shell != 0 || at != len(c.words)-1 {
		return
	}
	script := c.words[at]
	used := listPlaceholders(script)
	i := slices.IndexFunc(used, func(name string) bool { return slices.Contains(names, name) })
	if i < 0 || script == "{"+used[i]+"}" {
		return
	}
	interpreter := slices.Clone(c.words[:at-1])
	if options := strings.TrimSuffix(c.words[at-1], "c"); options != "-" {
		interpreter = append(interpreter, options)
	}
	c.shebang = spellShebang(interpreter)
	c.words = []string{script}
}

func (c *command) listPlaceholders() []string {
	return listPlaceholders(slices.Concat(c.env, c.words)...)
}

// renamePlaceholders leaves the names that newNames lacks.
func (c *command) renamePlaceholders(newNames map[string]string) {
	rename := func(name string) string {
		if renamed, ok := newNames[name]; ok {
			return renamed
		}
		return name
	}
	for _, texts := range [][]string{c.env, c.words} {
		for i := range texts {
			texts[i] = renamePlaceholders(texts[i], rename)
		}
	}
}

// readsArguments is false for `sh -c SCRIPT` if the script has no $1 or the like.
func (c *command) readsArguments() bool {
	_, at := c.findShellScript()
	return at < 0 || positionalRE.MatchString(c.words[at])
}

// appendWords refuses a shell line with several commands. example is the placeholder to write there.
func (c *command) appendWords(words []string, example string) error {
	switch shell, script := c.findShellScript(); {
	case len(words) == 0:
	case !c.readsArguments():
		return fmt.Errorf("%s reads no arguments: write %s where the value belongs", sharding.ShellQuote(c.words[script]), example)
	case script == len(c.words)-1 && !zerothRE.MatchString(c.words[script]): // the first word would become $0
		c.words = slices.Concat(c.words, []string{c.words[shell]}, words)
	case c.shebang == "":
		c.words = append(c.words, words...)
	case isOneCall(c.words[0]):
		c.words[0] = strings.TrimSpace(c.words[0]) + " " + strings.Join(words, " ")
	default:
		return fmt.Errorf("%s has several commands: write %s where the value belongs", sharding.ShellQuote(c.words[0]), example)
	}
	return nil
}

// isOneCall reports whether words at the end of a shell line are arguments of its only program.
func isOneCall(line string) bool {
	file, err := syntax.NewParser(syntax.KeepComments(true)).Parse(strings.NewReader(strings.TrimSpace(line)+" x"), "")
	if err != nil || len(file.Stmts) != 1 {
		return false
	}
	_, isCall := file.Stmts[0].Cmd.(*syntax.CallExpr)
	return isCall && len(file.Stmts[0].Comments) == 0
}

// listCalls returns the words of each program that the command starts, as far as they are plain text.
func (c *command) listCalls() (calls [][]string) {
	_, at := c.findShellScript()
	if c.shebang == "" && at < 0 {
		return [][]string{c.words}
	}
	file, err := syntax.NewParser().Parse(strings.NewReader(c.words[max(at, 0)]), "")
	if err != nil {
		return nil
	}
	for node := range syntax.Preorder(file) {
		if call, ok := node.(*syntax.CallExpr); ok && len(call.Args) > 0 {
			var words []string
			for _, word := range call.Args {
				words = append(words, word.Lit())
			}
			calls = append(calls, words)
		}
	}
	return calls
}

// findProgram returns the path of the user's own script or module, or else the name of the first real program.
func (c *command) findProgram() string {
	calls := c.listCalls()
	for _, words := range calls {
		if script := findScript(words); script != "" {
			return script
		}
	}
	isProgram := func(word string) bool {
		return word != "" && !preludeRE.MatchString(word) && !strings.Contains(word, "{")
	}
	for _, words := range calls {
		hasOwnArguments := slices.Contains([]string{"cd", "source", ".", "mkdir", "test", "[", "set"}, words[0])
		if i := slices.IndexFunc(words, isProgram); i >= 0 && !hasOwnArguments {
			return words[i]
		}
	}
	if len(calls) > 0 {
		return calls[0][0]
	}
	return "sh"
}

// findScript returns "" if a call names no script.
func findScript(words []string) string {
	if words[0] == "source" || words[0] == "." {
		return ""
	}
	module := ""
	for i, word := range words {
		isOwnProgram := i == 0 && strings.HasPrefix(word, "./") && !pythonRE.MatchString(word)
		if isOwnProgram || scriptFileRE.MatchString(word) {
			return word
		}
		followsModuleOption := i > 0 && words[i-1] == "-m" && slices.ContainsFunc(words[:i], pythonRE.MatchString)
		if followsModuleOption && module == "" {
			module = strings.ReplaceAll(word, ".", "/") + ".py"
		}
	}
	return module
}

var hydraMainRE = lazyregexp.New(`(?m)^\s*@hydra(\.main|_runner)\b`)

// usesHydra reports whether the script takes NAME=VALUE in place of options.
func (c *command) usesHydra() bool {
	script := c.findProgram()
	return filepath.Ext(script) == ".py" && hydraMainRE.MatchString(readScript(script))
}

// namesVariable reports whether the command or its script has the name of an environment variable.
func (c *command) namesVariable(name string) bool {
	return strings.Contains(strings.Join(c.words, " "), name) || strings.Contains(readScript(c.findProgram()), name)
}

// readScript returns "" for what is no readable file, or too large for a script.
func readScript(path string) string {
	const mostBytes = 4 << 20
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() || info.Size() > mostBytes {
		return ""
	}
	text, _ := os.ReadFile(path) // the loader reports the error
	return string(text)
}
