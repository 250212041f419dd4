// SPDX-License-Identifier: Apache-2.0

package reuse

import (
	"fmt"
	"path/filepath"

	"github.com/volley-batch/volley/internal/job/provenance"
	"github.com/volley-batch/volley/internal/job/reads"
)

// meansOtherFile reports whether a path is in the project, of which two jobs have different copies.
func meansOtherFile(name string, a, b *Job) bool {
	return !filepath.IsAbs(name) && provenance.InDifferentCopies(a.Spec, b.Spec)
}

// findWrittenInOtherCopy returns a path that the earlier job writes in a copy of the project which the new job does
// not have. It is empty if there is none.
func findWrittenInOtherCopy(p *pair) string {
	if !provenance.InDifferentCopies(p.job.Spec, p.now.Spec) {
		return ""
	}
	counts := func(name string) bool {
		return !filepath.IsAbs(name) && !provenance.Ignores(p.now.Spec.GetProvenance().GetIgnore(), name)
	}
	for _, w := range p.job.Spec.GetProvenance().GetWatched() {
		if w.GetMayWrite() && !w.GetCopied() && counts(w.GetPath()) {
			return w.GetPath()
		}
	}
	for _, use := range p.record().GetPaths() {
		if use.GetUses()&reads.Written != 0 && use.GetStamp() != 0 && counts(use.GetPath()) {
			return use.GetPath()
		}
	}
	return ""
}

func describeWritingInOtherCopy(p *pair) string {
	return fmt.Sprintf("job %d has written %s in another copy of the project", p.job.ID, findWrittenInOtherCopy(p))
}
