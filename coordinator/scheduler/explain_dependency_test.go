// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"strings"
	"testing"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestExplainNamesFailedDependency(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	submit := func(name string, depends ...*journalv1.Depend) uint64 {
		return c.must(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: 4, Array: true, Spec: &volleyv1.JobSpec{Name: name}, DependsOn: depends}}}).Job
	}
	cancel := func(job uint64, index *uint64) {
		c.must(&journalv1.Entry{Op: &journalv1.Entry_Cancel{Cancel: &journalv1.Cancel{Job: job, Index: index}}})
	}
	want := func(job uint64, task *uint64, reason, remedy string) {
		t.Helper()
		r := ExplainWith(c.st, c.st.Job(job), task, Hints{})
		if !strings.HasSuffix(r.GetReason(), reason) || !strings.Contains(r.GetRemedy(), remedy) {
			t.Errorf("job %d: got %q and %q, want %q and %q", job, r.GetReason(), r.GetRemedy(), reason, remedy)
		}
	}
	train, waits := submit("train"), submit("waits")
	paired := submit("paired", &journalv1.Depend{Job: train, Type: volleyv1.DependencyType_DEPENDENCY_TYPE_N_TO_N})
	one := submit("one", &journalv1.Depend{Job: train, Index: new(uint64(2))})
	last := submit("last", &journalv1.Depend{Job: waits}, &journalv1.Depend{Job: paired})
	chain := submit("chain", &journalv1.Depend{Type: volleyv1.DependencyType_DEPENDENCY_TYPE_SEQUENTIAL})
	cancel(train, nil)
	cancel(chain, new(uint64(1)))

	want(paired, nil, "it depends on job 1 (train), which has failed", "`volley why 1`")
	want(paired, new(uint64(3)), "it depends on task 1:3 (train), which has failed", "`volley why 1:3`")
	want(one, nil, "it depends on task 1:2 (train), which has failed", "`volley why 1:2`")
	want(last, nil, "it depends on job 3 (paired), which has failed because of job 1 (train)", "`volley why 1`")
	want(chain, new(uint64(3)), "it depends on task 6:1 (chain), which has failed", "`volley why 6:1`")

	c.must(&journalv1.Entry{Op: &journalv1.Entry_Rerun{Rerun: &journalv1.Rerun{Job: train}}})
	want(one, nil, "was run again or deleted since", "`volley rerun 4 --failed`")
}
