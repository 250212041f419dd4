// SPDX-License-Identifier: Apache-2.0

package state

import (
	"slices"

	"google.golang.org/protobuf/proto"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// shareSpecParts replaces the parts of spec that equal those of an earlier one with the earlier
// one's, so that they are in memory once. The jobs of a pipeline differ in little but their names
// and arguments. Both specs mean what they did before, and neither may be written to afterwards.
//
// The space is left out: it may have megabytes to compare, and proto.Equal takes -0 for 0.
func shareSpecParts(spec, earlier *volleyv1.JobSpec) {
	if spec == nil || earlier == nil || spec == earlier {
		return
	}
	shareString(&spec.Queue, earlier.GetQueue())
	shareString(&spec.Group, earlier.GetGroup())
	shareString(&spec.Run, earlier.GetRun())
	shareString(&spec.Workdir, earlier.GetWorkdir())
	shareString(&spec.SubmitDir, earlier.GetSubmitDir())
	shareList(&spec.Command, earlier.GetCommand(), shareString)
	shareList(&spec.BaseEnv, earlier.GetBaseEnv(), shareString)
	shareList(&spec.Opened, earlier.GetOpened(), shareString)
	shareList(&spec.Env, earlier.GetEnv(), shareMessage)
	shareList(&spec.Bundles, earlier.GetBundles(), shareMessage)
	shareList(&spec.Labels, earlier.GetLabels(), shareMessage)
	shareList(&spec.Tags, earlier.GetTags(), shareMessage)
	shareList(&spec.Notify, earlier.GetNotify(), shareMessage)
	shareList(&spec.Limits, earlier.GetLimits(), shareMessage)
	shareList(&spec.DependsOn, earlier.GetDependsOn(), shareMessage)
	shareList(&spec.Findings, earlier.GetFindings(), shareMessage)
	shareMessage(&spec.WarningRules, earlier.GetWarningRules())
	shareMessage(&spec.Resources, earlier.GetResources())
	shareMessage(&spec.Environment, earlier.GetEnvironment())
	shareMessage(&spec.SourceRecord, earlier.GetSourceRecord())
	shareMessage(&spec.Retry, earlier.GetRetry())
	shareMessage(&spec.Metric, earlier.GetMetric())
	shareMessage(&spec.Placement, earlier.GetPlacement())
	shareMessage(&spec.Checkpoint, earlier.GetCheckpoint())
	shareMessage(&spec.PlaceUse, earlier.GetPlaceUse())
	shareMessage(&spec.Origin, earlier.GetOrigin())
	shareMessage(&spec.Aws, earlier.GetAws())
	shareMessage(&spec.Provenance, earlier.GetProvenance())
	shareMessage(&spec.Container, earlier.GetContainer())
}

// shareInputs is shareSpecParts for inputs that came as a list, and not as a tree. A flow may have the same list.
func shareInputs(spec, earlier *volleyv1.JobSpec) {
	if len(spec.GetInputs()) == 0 || slices.Equal(spec.GetInputs(), earlier.GetInputs()) {
		return
	}
	spec.Inputs = slices.Clone(spec.Inputs)
	shareList(&spec.Inputs, earlier.GetInputs(), shareMessage)
}

func shareString(s *string, earlier string) {
	if *s == earlier && earlier != "" {
		*s = earlier
	}
}

func shareMessage[M interface {
	comparable
	proto.Message
}](m *M, earlier M) {
	if *m != earlier && proto.Equal(*m, earlier) {
		*m = earlier
	}
}

// shareList shares the elements that are equal at the same position, and the list if all are.
func shareList[E comparable](list *[]E, earlier []E, shareElement func(*E, E)) {
	if len(*list) == 0 || len(earlier) == 0 || &(*list)[0] == &earlier[0] {
		return
	}
	for i := range min(len(*list), len(earlier)) {
		shareElement(&(*list)[i], earlier[i])
	}
	if slices.Equal(*list, earlier) {
		*list = slices.Clip(earlier)
	}
}
