// SPDX-License-Identifier: Apache-2.0

package jobspec

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/text"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// maxWarningRules bounds the names in JobSpec.warning_rules, and the kinds in JobSpec.findings.
	maxWarningRules = 1000
	// maxFindingsBytes is the size of JobSpec.findings from which only the kinds of the rest are kept.
	maxFindingsBytes  = 128 << 10
	maxShortTextBytes = 200
)

// kindRE allows kinds that this version does not know, since the client may be newer.
var kindRE = lazyregexp.New(`^[a-z][a-z0-9-]{0,63}$`)

// checkWarnings validates the rules, and bounds the findings in place. Nobody has asked for those, so they refuse no job.
func checkWarnings(spec *volleyv1.JobSpec) error {
	for _, part := range state.SpecAndSteps(spec) {
		if len(part.GetFindings()) > 0 {
			part.Findings = boundFindings(part.GetFindings())
		}
	}
	rules := spec.GetWarningRules()
	names := slices.Concat(rules.GetIgnore(), rules.GetWarn(), rules.GetError())
	if len(names) > maxWarningRules {
		return request.Invalid("warnings has %d entries, at most %d are allowed", len(names), maxWarningRules)
	}
	slices.Sort(names)
	for i, name := range names {
		if !kindRE.MatchString(name) {
			return request.Invalid("warnings: %q is no name of a kind, which has up to 64 small letters, digits and '-'", request.Clip(name))
		}
		if i > 0 && names[i-1] == name {
			return request.Invalid("warnings: %s is named twice: give it one rule", name)
		}
	}
	return nil
}

func boundFindings(list []*volleyv1.Finding) (kept []*volleyv1.Finding) {
	size := 0
	hasKind := map[string]bool{}
	for _, f := range finding.GroupByKind(list) {
		if !kindRE.MatchString(f.GetKind()) || len(hasKind) == maxWarningRules {
			continue
		}
		if f.GetPosition() != nil {
			f.Position.Source = "" // it may have a secret
		}
		if !slices.Contains([]string{finding.Info, finding.Critical}, f.GetSeverity()) {
			f.Severity = finding.Warning // only rules make errors
		}
		size += proto.Size(f)
		if size <= maxFindingsBytes {
			kept = append(kept, f)
		} else if !hasKind[f.GetKind()] {
			kept = append(kept, &volleyv1.Finding{Kind: f.GetKind(), Severity: f.GetSeverity(), Text: text.Clip(f.GetText(), maxShortTextBytes)})
		}
		hasKind[f.GetKind()] = true
	}
	return kept
}
