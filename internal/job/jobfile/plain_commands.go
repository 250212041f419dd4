// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"strings"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// maxInlinedBytes bounds the value of a variable that listPlainCommands fills in, which could double on each line.
const maxInlinedBytes = 1024

var (
	quotedVariableRE  = lazyregexp.New(`"\$\{?(\w+)\}?"/`)
	variableDefaultRE = lazyregexp.New(`\$\{(\w+):?[-=?][^{}]*\}`)
	variableRE        = lazyregexp.New(`\$(?:\w+|\{\w+\})`)
	plainAssignmentRE = lazyregexp.New(`^\s*(?:(?:export|local|readonly)\s+)?(\w+)="?([^\s"'()` + "`" + `]+)"?\s*(?:#.*)?$`)
)

// listPlainCommands splits a script into commands in which paths have their plainest spelling: "$A"/b and ${A:-/tmp}/b
// become ${A}/b, and variables that the script has assigned have their values. It is for guesses, and takes any language.
func listPlainCommands(script string) (commands []string) {
	values := map[string]string{}
	fillIn := func(variable string) string {
		if value, ok := values[strings.Trim(variable, "${}")]; ok {
			return value
		}
		return variable
	}
	for line := range strings.Lines(strings.NewReplacer("\\\r\n", " ", "\\\n", " ").Replace(script)) {
		if strings.HasPrefix(strings.TrimSpace(line), "#") {
			continue
		}
		for command := range strings.FieldsFuncSeq(line, func(r rune) bool { return strings.ContainsRune(";&|\r\n", r) }) {
			if strings.Contains(command, "$") {
				command = quotedVariableRE.ReplaceAllString(variableDefaultRE.ReplaceAllString(command, "$${$1}"), "$${$1}/")
				command = variableRE.ReplaceAllStringFunc(command, fillIn)
			}
			if m := plainAssignmentRE.FindStringSubmatch(command); m != nil && len(m[2]) <= maxInlinedBytes {
				values[m[1]] = m[2]
			}
			commands = append(commands, command)
		}
	}
	return commands
}
