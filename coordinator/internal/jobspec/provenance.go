// SPDX-License-Identifier: Apache-2.0

package jobspec

import (
	"github.com/volley-batch/volley/coordinator/internal/request"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// Limits of a Provenance, above those of the job file.
const (
	maxWatchedPaths = 50_000
	maxIgnored      = 1000
	maxProjectMarks = 64
	maxNodeFacts    = 20_000
	maxVersionParts = 10_000
)

func checkProvenance(spec *volleyv1.JobSpec) error {
	p := spec.GetProvenance()
	switch {
	case len(p.GetWatched()) > maxWatchedPaths:
		return request.Invalid("provenance.watched has %d paths, at most %d are allowed", len(p.GetWatched()), maxWatchedPaths)
	case max(len(p.GetNodeCheck().GetSubmitter()), len(p.GetNodeCheck().GetProbed()), len(p.GetNodeCheck().GetInherited())) > maxNodeFacts:
		return request.Invalid("provenance.node_check has more than %d facts", maxNodeFacts)
	case len(p.GetIgnore()) > maxIgnored:
		return request.Invalid("provenance.ignore has %d paths, at most %d are allowed", len(p.GetIgnore()), maxIgnored)
	case max(len(p.GetProject()), len(p.GetFolder())) > maxProjectMarks:
		return request.Invalid("provenance has more than %d marks of its project", maxProjectMarks)
	case len(p.GetVersionParts()) > maxVersionParts:
		return request.Invalid("provenance.version_parts has %d parts, at most %d are allowed", len(p.GetVersionParts()), maxVersionParts)
	}
	for n, w := range p.GetWatched() {
		if _, err := sharding.ParsePacked(w.GetTasks()); err != nil {
			return request.Invalid("provenance.watched[%d].tasks: %v", n, err)
		}
	}
	return nil
}
