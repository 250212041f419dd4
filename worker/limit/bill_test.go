// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestPermitsOfTasksAreBilledAndSettled: a task asks for a permit of 10 tokens under a budget, and two more expire.
func TestPermitsOfTasksAreBilledAndSettled(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]*volleyv1.Bill{
		`{"release": 1}`: {Permits: 1, StatedTokens: 10},
		`{"report": {"permit": 1, "used": {"tokens": 4}}}`: {Permits: 1, StatedTokens: 4},
		`{"report": {"permit": 1, "status": 429}}`:         {Permits: 1},
		`{"report": {"permit": 1, "unused": true}}`:        {},
	} {
		t.Run(line, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSite(t)
				task := NewLineServer(Requester{Taker: s.client, Job: 7}, func([]byte) bool { return true })
				task.Serve([]byte(`{"acquire": {"limit": "llm", "tokens": 10}}`))
				m := s.message()
				block := s.block(m.GetWants()[0].GetId(), 0, 3)
				block.Budgeted = true
				s.answer(m, &volleyv1.PermitResponse{Blocks: []*volleyv1.PermitBlock{block}})
				time.Sleep(time.Second) // of the bubble's clock, in which the two spare permits expire
				m = s.message()
				if len(m.GetUnsettledJobs()) != 1 {
					t.Errorf("during the call the worker says %v", m)
				}
				s.answer(m, &volleyv1.PermitResponse{})
				s.client.Reset()
				if m := s.message(); len(m.GetUnsettledJobs()) != 1 {
					t.Errorf("on a new stream the worker says %v", m)
				}
				task.Serve([]byte(line))
				if m := s.message(); m == nil || len(m.GetUnsettledJobs()) > 0 {
					t.Errorf("after the call the worker says %v", m)
				}
				task.Close()
				var got *volleyv1.Bill
				for _, charges := range s.client.Bills.TakeReport().GetJobs() {
					got = charges.GetLimits()[0].GetBill()
				}
				if !proto.Equal(got, want) {
					t.Errorf("bill %v, want %v", got, want)
				}
				if again := s.client.Bills.TakeReport(); again != nil {
					t.Errorf("reported again: %v", again)
				}
			})
		})
	}
}

func TestAlarmsAreReportedAtOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		wakes := 0
		bills := &Bills{Wake: func() { wakes++ }}
		bills.add(7, "llm", &volleyv1.Bill{Requests: 1})
		bills.add(7, "llm", &volleyv1.Bill{NoCredit: 1})
		bills.add(7, "llm", &volleyv1.Bill{NoCredit: 1})
		if at, _ := bills.DueAt(); time.Until(at) != alarmDelay || wakes != 2 {
			t.Errorf("due in %s after %d wakes", time.Until(at), wakes)
		}
	})
}
