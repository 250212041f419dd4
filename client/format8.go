// SPDX-License-Identifier: Apache-2.0

package client

import (
	"slices"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// featureOfFormat8 names, for users, something in a job that a cluster without knows_format8 would ignore; empty: nothing.
func featureOfFormat8(spec *volleyv1.JobSpec) string {
	hasWrittenName := func(p *volleyv1.Param) bool { return p.GetWrittenName() != "" }
	hasNull := func(p *volleyv1.Param) bool {
		return slices.ContainsFunc(p.GetChoices().GetValues(), func(v *volleyv1.Value) bool { return v.GetJson() && v.GetStringValue() == "null" })
	}
	switch {
	case spec.GetFlow() != nil:
		return "`steps`"
	case spec.GetOutputs() != nil:
		return "`outputs`"
	case spec.GetResults() != nil:
		return "`results`"
	case len(spec.GetNotify()) > 0:
		return "`notify`"
	case spec.GetStop() != nil:
		return "`stop`"
	case spec.GetMetric().GetPattern() != "":
		return "`metric.pattern`"
	case spec.GetDeadline() != nil:
		return "`deadline`"
	case spec.GetMaxFailures() != nil:
		return "`maxFailures`"
	case spec.GetSpace().GetMap().GetGrow() != nil:
		return "`map.grow`"
	case spec.GetJobInputs() != nil, spec.GetDeferred() != nil:
		return "a job that takes the results of another"
	case spec.GetMultiNode() != nil && spec.GetSpace().GetSweep() != nil:
		return "a sweep of multi-node jobs"
	case slices.ContainsFunc(spec.GetSpace().GetSweep().GetParams(), hasNull):
		return "null as the value of a parameter"
	case spec.GetHasFormats():
		return "formats such as {index:03d}, and for {args}"
	case slices.ContainsFunc(spec.GetSpace().GetSweep().GetParams(), hasWrittenName):
		return "names of parameters such as model.depth"
	}
	return ""
}
