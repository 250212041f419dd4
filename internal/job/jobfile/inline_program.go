// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"path"
	"strings"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// shellOfInterpreter begins the name of a shell that an inline program starts.
const shellOfInterpreter = "the shell of "

var (
	awkRE         = lazyregexp.New(`^[gmn]?awk$`)
	interpreterRE = lazyregexp.New(`^(python[\d.]*|perl|ruby|node|Rscript|julia)$`)
	// programOptionRE matches the option before the text of a program.
	programOptionRE = lazyregexp.New(`^(-[a-zA-Z]*[ceE]|--eval)$`)
	stringLiteralRE = lazyregexp.New(`"""(?s:.*?)"""|'''(?s:.*?)'''|"(?:[^"\\\n]|\\.)*"|'(?:[^'\\\n]|\\.)*'` + "|`[^`\\n]*`")
	// shellCallRE matches the text before a string that a shell gets. So does subprocessCallRE, in a program with shell=True.
	shellCallRE      = lazyregexp.New(`\b(system|popen|execSync|getoutput|getstatusoutput)\s*\(?\s*[rf]?$`)
	subprocessCallRE = lazyregexp.New(`\b(run|call|check_call|check_output|Popen)\(\s*[rf]?$`)
)

// findScriptsOfInterpreter returns the strings in the inline program of a call such as `python3 -c`, and once more those
// that the program hands to a shell.
func findScriptsOfInterpreter(words []string) (scripts []innerScript) {
	interpreter, program := findInlineProgram(words)
	for _, span := range stringLiteralRE.FindAllStringIndex(program, -1) {
		before := program[:span[0]]
		literal := program[span[0]:span[1]]
		quote := literal[:1]
		if triple := strings.Repeat(quote, 3); strings.HasPrefix(literal, triple) {
			quote = triple
		}
		text := literal[len(quote) : len(literal)-len(quote)]
		scripts = append(scripts, innerScript{reader: interpreter, text: text, quote: quote})
		isInBackquotes := quote == "`" && (interpreter == "perl" || interpreter == "ruby")
		isOfSubprocess := strings.Contains(program, "shell=True") && subprocessCallRE.MatchString(before)
		if isInBackquotes || isOfSubprocess || shellCallRE.MatchString(before) {
			scripts = append(scripts, innerScript{reader: shellOfInterpreter + interpreter, text: text})
		}
	}
	return scripts
}

// findInlineProgram returns empty texts for a call without one.
func findInlineProgram(words []string) (interpreter, program string) {
	for i, word := range words {
		name := path.Base(word)
		args := words[i+1:]
		if awkRE.MatchString(name) {
			return name, strings.Join(args, "\n") // its options and files have no strings
		}
		for interpreterRE.MatchString(name) && len(args) > 1 && strings.HasPrefix(args[0], "-") {
			if programOptionRE.MatchString(args[0]) {
				return name, args[1]
			}
			args = args[1:]
		}
	}
	return "", ""
}
