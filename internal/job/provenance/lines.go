// SPDX-License-Identifier: Apache-2.0

package provenance

import (
	"maps"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/job/shellenv"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// AreOtherLines reports whether two jobs have one name only because they run the same script: their commands differ, or
// the variables that were given with them.
func AreOtherLines(a, b *volleyv1.JobSpec) bool {
	if !a.GetProvenance().GetNamedAfterScript() && !b.GetProvenance().GetNamedAfterScript() {
		return false
	}
	isSameCommand := slices.Equal(a.GetCommand(), b.GetCommand()) && a.GetRun() == b.GetRun()
	return !isSameCommand || !maps.Equal(listGivenVariables(a), listGivenVariables(b))
}

func listGivenVariables(spec *volleyv1.JobSpec) map[string]string {
	given := map[string]string{}
	for _, v := range spec.GetEnv() {
		if !shellenv.IsDigest(v.GetName()) {
			given[v.GetName()] = v.GetValue()
		}
	}
	for _, option := range spec.GetBatchScript().GetOptions() {
		if name, value, _ := strings.Cut(option, "="); name == "--export" {
			given[name] = value
		}
	}
	return given
}
