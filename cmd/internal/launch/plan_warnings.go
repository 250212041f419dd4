// SPDX-License-Identifier: Apache-2.0

package launch

import (
	"fmt"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/job/jobfile"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// guessNeedlessRepeat names a watched path whose change may not matter, unless the coordinator has its own doubts.
func guessNeedlessRepeat(l *jobfile.Loaded, p *volleyv1.PlanJobResponse) *volleyv1.Finding {
	if len(p.GetHints()) > 0 || p.GetChanged()+p.GetRecords().GetChanged() == 0 {
		return nil
	}
	for _, watched := range l.Watched {
		// A configuration may be shared with other jobs, and name their outputs.
		isNamedFolder := watched.Folder && strings.HasPrefix(watched.Why, "named in ")
		if name := watched.Name; isNamedFolder && slices.Contains(p.GetChangedPaths(), name) {
			return finding.NeedlessRepeat.NewWithRemedy(name, name+" is "+watched.Why, fmt.Sprintf("if tasks do not read it, add `reuse: {ignore: [%q]}`", name))
		}
	}
	return nil
}

// warnOfIncidentalInput names a new file that makes tasks run again, although the job does not name it.
func warnOfIncidentalInput(l *jobfile.Loaded, p *volleyv1.PlanJobResponse) *volleyv1.Finding {
	if p.GetChanged() == 0 || p.GetFlow() != nil {
		return nil
	}
	added := map[string]bool{}
	for _, name := range p.GetNewInputs() {
		added[name] = true
	}
	for _, in := range l.Spec.GetInputs() {
		if in.GetRole() == volleyv1.InputRole_INPUT_ROLE_EXTRA { // it counts because tasks have looked for it
			delete(added, in.GetPath())
		}
	}
	for _, in := range l.Inputs {
		if in.Incidental && added[in.Name] {
			return finding.NeedlessRepeat.NewWithRemedy(in.Name, "if tasks do not read "+in.Name+", name it in .volleyignore", "")
		}
	}
	return nil
}

// isAboutDependency reports whether a finding of a plan may be wrong once the job's dependencies are submitted.
func isAboutDependency(f *volleyv1.Finding) bool {
	kinds := []*finding.Kind{finding.DependencyOfOtherProject, finding.DependencyOutdated, finding.AcceptIgnored, finding.Unnamed}
	return slices.Contains(kinds, finding.KindNamed(f.GetKind()))
}
