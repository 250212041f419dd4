// SPDX-License-Identifier: Apache-2.0

package usualwords

import (
	"cmp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/internal/job/batchscript"
	"github.com/volley-batch/volley/internal/job/jobfile"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// SbatchFlag is the hidden flag of run and submit that gets the options of sbatch, one in each.
const SbatchFlag = "sbatch-option"

// flagsAfterArguments are Volley's even after the arguments of a script, since users add them to a line that they have.
const flagsAfterArguments = "--on --keep-done --dry-run"

var (
	// switchesOfSbatch are about the command and not about the job. Where Volley has no such flag, it refuses the word.
	switchesOfSbatch = map[string]string{"--parsable": "--output=name", "--test-only": "--dry-run", "--wait": "--wait"}
	dependencyRE     = lazyregexp.New(`^(after[a-z]*:|singleton(,|$))`)
)

// arrangeScriptLine returns the words after `run` or `submit` as FLAGS SCRIPT -- ARGS, or nil if they name no script.
// Before the script, an option of sbatch may stand among the flags. The words after it are its own, unless all are flags
// and it would ignore them.
func arrangeScriptLine(cmd *cobra.Command, words []string) []string {
	var flags []string
	for len(words) > 0 && isFlag(words[0]) && words[0] != "--" {
		own, width := readFlagBeforeScript(cmd, words)
		flags = append(flags, own...)
		words = words[width:]
	}
	if len(words) == 0 || !jobfile.IsScript(words[0]) {
		return nil
	}
	if slices.ContainsFunc(words, func(word string) bool { return strings.Contains(word, "{index}") }) {
		return nil // that is a command without its `--`, since sbatch replaces nothing
	}
	script := words[0]
	own, args := partWordsAfterScript(cmd, words[1:], true)
	isParted := len(args) > 0 && args[0] == "--"
	if !isParted && (len(args) > 0 || jobfile.ReadsArguments(script)) {
		own, args = partWordsAfterScript(cmd, words[1:], false)
	} else if isParted {
		args = args[1:]
	}
	return slices.Concat(flags, own, []string{script, "--"}, args)
}

// partWordsAfterScript takes Volley's flags out of the words before `--`: all of them, or only flagsAfterArguments.
func partWordsAfterScript(cmd *cobra.Command, words []string, takesAll bool) (own, args []string) {
	for len(words) > 0 && words[0] != "--" {
		name, _, _ := strings.Cut(words[0], "=")
		isFlagOfVolley := isFlag(words[0]) && findFlag(cmd, words[0]) != nil
		if isFlagOfVolley && (takesAll || hasWord(flagsAfterArguments, name)) {
			width := countWordsOfFlag(cmd, words)
			own = append(own, words[:width]...)
			words = words[width:]
			continue
		}
		args = append(args, words[0])
		words = words[1:]
	}
	return own, append(args, words...)
}

// meansOptionOfSbatch reports whether the value of a flag that both commands have is one that only sbatch takes.
func meansOptionOfSbatch(words []string) bool {
	name, value, isAttached := strings.Cut(words[0], "=")
	if !isAttached && len(words) > 1 {
		value = words[1]
	}
	switch name {
	case "-d":
		return dependencyRE.MatchString(value)
	case "-o", "--output":
		return !hasWord("table wide json yaml name", value)
	}
	return false
}

// readFlagBeforeScript returns Volley's words for the flag with which words begin, and how many words it has.
func readFlagBeforeScript(cmd *cobra.Command, words []string) (own []string, width int) {
	if findFlag(cmd, words[0]) != nil && !meansOptionOfSbatch(words) {
		width = countWordsOfFlag(cmd, words)
		return words[:width], width
	}
	for width = 1; width <= min(2, len(words)); width++ {
		options, rest, err := batchscript.ParseArgs("sbatch", words[:width])
		if err != nil || len(rest) > 0 {
			continue
		}
		for _, option := range batchscript.FormatOptions(options) {
			own = append(own, cmp.Or(switchesOfSbatch[option], "--"+SbatchFlag+"="+option))
		}
		return own, width
	}
	name, attached := splitFlag(words[0])
	synonym, _ := findFlagSynonym(cmd, name)
	takesValue := synonym.means != "" && (strings.HasSuffix(synonym.means, "…") || takesNextWord(cmd, synonym.means))
	if takesValue && attached == "" {
		width = min(2, len(words))
		return words[:width], width
	}
	return words[:1], 1
}

// countWordsOfFlag is for words that begin with a flag of cmd.
func countWordsOfFlag(cmd *cobra.Command, words []string) int {
	if takesNextWord(cmd, words[0]) {
		return min(2, len(words))
	}
	return 1
}
