// SPDX-License-Identifier: Apache-2.0

package state

import (
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/job/nodefacts"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// splitDroppedVariables divides sorted facts into those that count for reuse, and the dropped variables, which sort last.
func splitDroppedVariables(facts []*volleyv1.NodeFact) (compared, dropped []*volleyv1.NodeFact) {
	at := len(facts)
	for at > 0 && facts[at-1].GetKind() == nodefacts.DroppedVariable {
		at--
	}
	return slices.Clip(facts[:at]), facts[at:]
}

// NamedLoginVariablesOf returns the variables of logins that the programs of a job name. Older workers do not tell those
// from the settings of libraries.
func NamedLoginVariablesOf(j *Job) (names []string) {
	_, variables := splitDroppedVariables(j.nodeFacts)
	for _, f := range variables {
		if f.GetValue() != nodefacts.VariableOfLibrary {
			names = append(names, f.GetName())
		}
	}
	return names
}

// describeDroppedVariables returns nil unless tasks of a job without `loginEnv` have lacked variables of a login. The
// loader gives that key to all jobs, so this serves those of 0.6.0 whose rules fail them for it. Journals replay with its words.
func describeDroppedVariables(j *Job) *volleyv1.Finding {
	const maxNamed = 20
	var names []string
	_, dropped := splitDroppedVariables(j.nodeFacts)
	for _, f := range dropped {
		if f.GetValue() != nodefacts.VariableAsChosen {
			names = append(names, f.GetName())
		}
	}
	if len(names) == 0 {
		return nil
	}
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	named := names[:min(len(names), maxNamed)]
	message := "set in your login on the host, but not given to tasks: " + strings.Join(named, ", ")
	if len(names) > maxNamed {
		message += " and more"
	}
	retired := finding.Kind{
		Name: "login-variables-dropped", Severity: finding.Warning,
		Remedy: "write `loginEnv: true` or add `--set loginEnv=true` to pass them on (false ends this warning)",
	}
	return retired.New("loginEnv", message, "names", strings.Join(named, ","))
}
