// SPDX-License-Identifier: Apache-2.0

package coordinator

import (
	"slices"
	"testing"

	"google.golang.org/grpc/metadata"

	"github.com/volley-batch/volley/internal/cluster/pki"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestUsersShare: of a limit, one user with five jobs and one with a single job have the
// same. A user is who the certificate names, whatever the caller says, also of calls that
// another coordinator hands on.
//
//test:system
func TestUsersShare(t *testing.T) {
	t.Parallel()
	g := newGuarded(t)
	g.put(t, &volleyv1.Limit{Name: "hub-api", Rates: []*volleyv1.Rate{{Amount: 100, WindowMs: 1000}}})
	owner := map[string]string{} // of a job
	submit := func(i int, name string, concurrency uint64) {
		spec := array(100_000)
		spec.Limits = []*volleyv1.LimitUse{{Name: "hub-api"}}
		spec.Resources, spec.Concurrency = &volleyv1.Resources{CpuMilli: 1}, concurrency
		ctx := metadata.AppendToOutgoingContext(limit(t), "user-bin", "root")
		r, err := volleyv1.NewJobServiceClient(g.at(i, pki.Submitter, name)).SubmitJob(ctx, &volleyv1.SubmitJobRequest{Spec: spec})
		if err != nil {
			t.Fatal(err)
		}
		if r.GetJob().GetUser() != name {
			t.Errorf("the job of %s is one of %q", name, r.GetJob().GetUser())
		}
		owner[r.GetJobId()] = name
	}
	// Each user has more tasks waiting than get a permit while the test counts, so that
	// neither leaves a turn to the other if the worker is slow to ask again.
	for range 5 {
		submit(g.leader(), "ann", 60)
	}
	submit(g.follower(), "bob", 300)
	g.agentTLS(g.ca, "w", &tally{runs: map[string]int{}}, g.addrs[g.leader()])

	// granted returns the permits so far by job, and their sum.
	granted := func() (map[string]uint64, uint64) {
		r, err := volleyv1.NewLimitServiceClient(g.server(g.leader()).Conn()).ListLimits(limit(t), &volleyv1.ListLimitsRequest{})
		if err != nil || len(r.GetLimits()) != 1 {
			t.Fatalf("%v, %v", r, err)
		}
		byJob, sum := map[string]uint64{}, uint64(0)
		for _, c := range r.GetLimits()[0].GetClients() {
			if c.GetUser() != owner[c.GetJobId()] {
				t.Fatalf("permits of %s are those of %q", owner[c.GetJobId()], c.GetUser())
			}
			if n := c.GetGranted(); n > 0 {
				byJob[c.GetJobId()] = n
				sum += n
			}
		}
		return byJob, sum
	}
	// The jobs do not start at the same moment, and the first has the limit to itself.
	var before, after map[string]uint64
	var sumBefore, sumAfter uint64
	every(t, "all jobs get permits", func() bool {
		before, sumBefore = granted()
		return len(before) == len(owner)
	})
	every(t, "400 more permits are given", func() bool {
		after, sumAfter = granted()
		return sumAfter >= sumBefore+400
	})
	given, hers := map[string]uint64{}, []uint64{}
	for job, user := range owner {
		n := after[job] - before[job]
		given[user] += n
		if user == "ann" {
			hers = append(hers, n)
		}
	}
	half := (sumAfter - sumBefore) / 2
	if n := given["ann"]; n < half*9/10 || n > half*11/10 {
		t.Errorf("%d permits: %v", sumAfter-sumBefore, given)
	}
	if slices.Max(hers) > 2*slices.Min(hers) {
		t.Errorf("ann's jobs have %v", hers)
	}
}
