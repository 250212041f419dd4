// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"testing"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Beside an older coordinator, a job runs without the facts of its nodes.
func TestNodeCheckGoesWithReadTracking(t *testing.T) {
	t.Parallel()
	spec := &volleyv1.JobSpec{Provenance: &volleyv1.Provenance{NodeCheck: &volleyv1.NodeCheck{Remote: true}}}
	e := &journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Spec: spec}}}
	dropReadTracking(e)
	if !tracksReads(spec) || e.GetSubmit().GetSpec().GetProvenance().GetNodeCheck() != nil {
		t.Errorf("%v became %v", spec, e)
	}
}
