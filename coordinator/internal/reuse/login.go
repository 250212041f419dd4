// SPDX-License-Identifier: Apache-2.0

package reuse

import (
	"fmt"
	"slices"

	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// ComparesLoginByUse reports whether `loginEnv: auto` takes that key out of the comparison of two jobs. The rule
// other-login-variables decides then.
func ComparesLoginByUse(a, b *volleyv1.JobSpec) bool {
	return a.GetAutoLoginEnv() || b.GetAutoLoginEnv()
}

func getsLogin(spec *volleyv1.JobSpec) bool {
	return (spec.GetLoginEnv() || spec.GetAutoLoginEnv()) && spec.GetProvenance().GetNodeCheck().GetRemote()
}

func hasOtherLogin(p *pair) bool {
	if p.acceptsEdits() || !ComparesLoginByUse(p.now.Spec, p.job.Spec) {
		return false
	}
	return getsLogin(p.now.Spec) != getsLogin(p.job.Spec) && len(listLoginVariables(p)) > 0
}

// listLoginVariables includes those of the older jobs from which the earlier one may have its results.
func listLoginVariables(p *pair) []string {
	names := slices.Clone(p.job.LoginVariables)
	for _, older := range p.comparer.earlier {
		if p.job.Reuses && older.ID < p.job.ID {
			names = append(names, older.LoginVariables...)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func describeLoginChange(p *pair) string {
	verb := "lack"
	if getsLogin(p.now.Spec) {
		verb = "get"
	}
	return fmt.Sprintf("tasks %s %s of your login, unlike those of job %d", verb, render.FirstNames(listLoginVariables(p)), p.job.ID)
}
