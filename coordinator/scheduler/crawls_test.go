// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"slices"
	"testing"
	"time"

	"github.com/volley-batch/volley/coordinator/internal/siteturns"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// unpacedSites has a letter for the site of each task. Every site has a permit at all times.
type unpacedSites struct {
	ofTask string
	now    time.Duration
}

func (s *unpacedSites) Now() time.Duration {
	s.now += time.Millisecond
	return s.now
}

func (s *unpacedSites) Open(uint64, *volleyv1.JobSpec) siteturns.Crawl { return s }

func (s *unpacedSites) Table() (table *siteturns.Table, isRead bool) {
	table = siteturns.NewTable()
	for _, site := range s.ofTask {
		table.Append(string(site))
	}
	return table, true
}

func (*unpacedSites) SiteOfAdded(string) string { return "" }

func (*unpacedSites) Pace(string) siteturns.Pace { return siteturns.Pace{} }

func (*unpacedSites) Close() {}

func TestRetriesOfACrawlWaitForAFirstSuccess(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name, sites   string
		hasNewLeaders bool
		bad, want     []uint64
	}{
		{"the first task fails", "aaa", false, []uint64{0}, []uint64{0, 1, 0, 2}},
		{"a new leader after each task", "aaa", true, []uint64{0}, []uint64{0, 1, 0, 2}},
		{"its site has nothing else", "abb", false, []uint64{0}, []uint64{0, 1, 2, 0}},
		{"there is no other task", "a", false, []uint64{0}, []uint64{0, 0}},
		{"all fail", "aaa", false, []uint64{0, 1, 2}, []uint64{0, 1, 2, 0, 1, 2}},
		{"more fail than may wait", "aaaaa", false, []uint64{0, 1, 2, 3, 4}, []uint64{0, 1, 2, 3, 0, 4, 1, 2, 3, 4}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			options := Options{Sites: &unpacedSites{ofTask: tc.sites}}
			c := newCluster(t, options)
			c.node("n1", 1)
			c.job(uint64(len(tc.sites)), &volleyv1.JobSpec{
				Space: &volleyv1.Space{Kind: &volleyv1.Space_Map{Map: &volleyv1.Map{}}},
				Retry: &volleyv1.Retry{Attempts: 2}, Concurrency: 1, RenewsAnswers: true,
			})
			var got []uint64
			for c.plan(true); c.st.Job(1).Leased() > 0; c.plan(true) {
				task, _ := c.st.Lease(c.st.Job(1).Leases()[0]).Unstarted(1).Min()
				got = append(got, task)
				endTasksOn(c, "n1", slices.Contains(tc.bad, task))
				if tc.hasNewLeaders {
					c.p = New(options)
				}
			}
			if !slices.Equal(got, tc.want) {
				t.Errorf("got %v, want %v", got, tc.want)
			}
		})
	}
}
