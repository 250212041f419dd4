// SPDX-License-Identifier: Apache-2.0

package usualwords

import (
	"slices"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
	"github.com/volley-batch/volley/internal/text/render"
)

// argumentAdvice is for arguments that are spelled as another tool would take them.
var argumentAdvice = []struct {
	on      string
	pattern *lazyregexp.Regexp
	advice  string
}{
	{"logs show why get cancel rerun", lazyregexp.New(`^[\w.-]+_\d+$`), "one task of a job is JOB:INDEX"},
	{"rerun", lazyregexp.New(`^[\w.-]+=`), "`volley results JOB` has the INDEX of each point, and `volley rerun JOB:INDEX --all` repeats one"},
}

// AdviseOnArguments returns what to add to the error of a command that has refused its arguments, or "".
func AdviseOnArguments(cmd *cobra.Command) string {
	for _, row := range argumentAdvice {
		if isAmong(cmd, row.on) && slices.ContainsFunc(cmd.Flags().Args(), row.pattern.MatchString) {
			return row.advice
		}
	}
	return adviseOnOutputPath(cmd)
}

// adviseOnOutputPath is for an -o that was taken for a destination, as curl and gcc have it.
func adviseOnOutputPath(cmd *cobra.Command) string {
	output := cmd.Flags().Lookup("output")
	if output == nil || !output.Changed {
		return ""
	}
	value := output.Value.String()
	_, formatErr := render.ParseFormat(value)
	switch isPath := pathRE.MatchString(value); {
	case isAmong(cmd, "get") && formatErr != nil:
		return "for a folder, write " + joinForShell([]string{"--to", value})
	case isAmong(cmd, "results") && isPath:
		return "for a file, write " + joinForShell([]string{"--file", value})
	case isAmong(cmd, jobCommands) && isPath:
		return "`volley logs` has what tasks print; for files, write -- sh -c 'COMMAND > {index}.out'"
	}
	return ""
}

var pathRE = lazyregexp.New(`[./%]`)

var (
	equalityRE = lazyregexp.New(`^([\w.]+)=([\w./+-]+)$`)
	literalRE  = lazyregexp.New(`^(true|false|null|-?(0|[1-9]\d*)(\.\d+)?([eE][-+]?\d+)?)$`)
)

// TranslateCondition turns opt=adam, as a sweep spells it, into opt == "adam". Other conditions stay.
func TranslateCondition(condition string) string {
	switch m := equalityRE.FindStringSubmatch(condition); {
	case m == nil:
		return condition
	case literalRE.MatchString(m[2]):
		return m[1] + " == " + m[2]
	default:
		return m[1] + ` == "` + m[2] + `"`
	}
}
