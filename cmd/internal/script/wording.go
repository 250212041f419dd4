// SPDX-License-Identifier: Apache-2.0

package script

import (
	"regexp"
	"strings"
)

// Wording puts Volley's own messages into the terms of a script. It is not for what tasks print. The zero value changes nothing.
type Wording struct {
	// HasArguments says that the script's call takes the flags of `volley run` as arguments.
	HasArguments bool
	// RunsFunction says that the Python package has written the job file.
	RunsFunction bool
}

// argumentsByFlag has each flag as messages spell it.
var argumentsByFlag = map[string]string{
	"--fresh":              "fresh=True",
	"--accept":             "accept=True",
	"--keep-done":          "keep_done=True",
	"--dry-run -o json":    "dry_run=True",
	"`--fresh`":            "fresh=True",
	"`--keep-done`":        "keep_done=True",
	"`volley run --fresh`": "fresh=True",
}

// flagRE matches what is quoted as a whole, so that other commands stay as they are, and words that begin with dashes.
var flagRE = regexp.MustCompile("`[^`\n]*`|--dry-run -o json|[\\w./-]*--[\\w-]+")

// functionTerms replace the names of what the Python package puts into the job file of a function.
var functionTerms = strings.NewReplacer(
	"the command changed", "the path of Python changed",
	"env PYTHONPATH ", "sys.path or PYTHONPATH ",
	"env RESULT_COLUMN ", "the name of the metric ",
	"env PARAMETER_TYPES ", "the type of a parameter ",
)

// Translate returns the message for the script.
func (w Wording) Translate(message string) string {
	if w.RunsFunction {
		message = functionTerms.Replace(message)
	}
	if !w.HasArguments {
		return message
	}
	return flagRE.ReplaceAllStringFunc(message, func(flag string) string {
		if argument, ok := argumentsByFlag[flag]; ok {
			return argument
		}
		return flag
	})
}
