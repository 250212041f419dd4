// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"fmt"
	"testing"
	"time"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestPurgeDefinitions(t *testing.T) {
	t.Parallel()
	for want, opts := range map[string]Options{"[1 5]": {KeepAge: 5 * time.Second}, "[1 4 5]": {KeepJobs: 2}, "[1 2 3 4 5]": {KeepAge: -1, KeepJobs: -1}} {
		r := newRig(t, opts)
		for range 5 {
			r.do(&journalv1.Entry{Op: &journalv1.Entry_DefinitionRegister{DefinitionRegister: &volleyv1.Definition{Name: "d", Spec: &volleyv1.JobSpec{}}}})
		}
		deregister := func(ids ...string) {
			for _, id := range ids {
				r.do(&journalv1.Entry{Op: &journalv1.Entry_DefinitionDeregister{DefinitionDeregister: id}})
			}
		}
		deregister("d:2", "d:3", "d:4")
		r.run(8 * time.Second)
		deregister("d:1")
		r.run(2 * time.Second)
		var left []uint32
		for d := range r.core.State().Definitions().Ascending(nil, "", 0) {
			left = append(left, d.GetRevision())
		}
		if fmt.Sprint(left) != want {
			t.Errorf("the revisions %v are left, want %s", left, want)
		}
	}
}
