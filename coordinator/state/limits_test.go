// SPDX-License-Identifier: Apache-2.0

package state

import (
	"bytes"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/testing/protocmp"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestLimitTally: who used a limit is kept by what comes after, until a later day begins.
func TestLimitTally(t *testing.T) {
	t.Parallel()
	s := New()
	apply := func(e *journalv1.Entry) {
		t.Helper()
		if _, _, err := s.Apply(e); err != nil {
			t.Fatal(err)
		}
	}
	limit := &volleyv1.Limit{Name: "llm", Rates: []*volleyv1.Rate{{Dimension: Requests, Amount: 5, WindowMs: 1000}}}
	put := func() {
		limit.Rates[0].Amount++
		apply(&journalv1.Entry{Op: &journalv1.Entry_LimitPut{LimitPut: &journalv1.LimitPut{Limit: limit}}})
	}
	reserve := func(day int64, usage ...*volleyv1.LimitUsage) {
		r := &journalv1.LimitReserve{Ledgers: []*journalv1.LimitLedger{{Limit: "llm"}}}
		if len(usage) > 0 {
			r.Tallies = []*journalv1.LimitTally{{Limit: "llm", Day: day, Usage: usage}, {Limit: "gone", Day: day, Usage: usage}}
		}
		apply(&journalv1.Entry{Op: &journalv1.Entry_LimitReserve{LimitReserve: r}})
	}
	of := func(user string, permits uint64) *volleyv1.LimitUsage {
		return &volleyv1.LimitUsage{User: user, Job: 1, Permits: permits}
	}
	check := func(day int64, want ...*volleyv1.LimitUsage) {
		t.Helper()
		if d := cmp.Diff(&journalv1.LimitTally{Limit: "llm", Day: day, Usage: want}, s.Limits().Get("llm").Tally, protocmp.Transform()); d != "" {
			t.Errorf("(-want +got)\n%s", d)
		}
	}
	put()
	reserve(1, of("ann", 1), of("bob", 2))
	reserve(1, of("ann", 5))
	reserve(1)
	put()
	check(1, of("ann", 5), of("bob", 2))
	reserve(2, of("bob", 1))
	reserve(1, of("ann", 6)) // of a leader that was late
	check(2, of("bob", 1))
	var b bytes.Buffer
	if err := s.Freeze().Write(&b); err != nil {
		t.Fatal(err)
	}
	var err error
	if s, err = Read(&b); err != nil {
		t.Fatal(err)
	}
	check(2, of("bob", 1))
}
