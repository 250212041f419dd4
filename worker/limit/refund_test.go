// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"testing"
	"testing/synctest"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestUnusedPermitsAreRefundedOnce: a task asks for a permit of 10 tokens, and grant gives the worker three.
func TestUnusedPermitsAreRefundedOnce(t *testing.T) {
	t.Parallel()
	const unused = `{"report": {"permit": 1, "unused": true}}`
	for _, tt := range []struct {
		name string
		act  func(s *site, task *LineServer, grant func())
		want uint64
	}{
		{"the others expire", func(_ *site, _ *LineServer, grant func()) { grant() }, 2},
		{"the worker leaves", func(s *site, _ *LineServer, grant func()) {
			s.good = time.Hour
			s.bound = time.Hour
			grant()
			s.client.ReturnPrefetched()
		}, 2},
		{"the API asks for a pause", func(s *site, _ *LineServer, grant func()) { s.client.Signal("llm", Signal{Hold: time.Minute}); grant() }, 3},
		{"the task reports twice", func(_ *site, task *LineServer, grant func()) {
			grant()
			task.Serve([]byte(unused))
			task.Serve([]byte(unused))
		}, 3},
		{"the task has reported a use", func(_ *site, task *LineServer, grant func()) {
			grant()
			task.Serve([]byte(`{"report": {"permit": 1, "used": {"tokens": 10}}}`))
			task.Serve([]byte(unused))
		}, 2},
		{"the task has gone", func(s *site, task *LineServer, grant func()) { task.Close(); s.message(); grant() }, 3},
		{"the leader changes", func(s *site, task *LineServer, grant func()) {
			grant()
			s.client.Handle(&volleyv1.PermitResponse{Epoch: s.epoch + 1})
			task.Serve([]byte(unused))
		}, 0},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSite(t)
				task := NewLineServer(Requester{Taker: s.client}, func([]byte) bool { return true })
				defer task.Close()
				task.Serve([]byte(`{"acquire": {"limit": "llm", "tokens": 10}}`))
				m := s.message()
				tt.act(s, task, func() {
					s.answer(m, &volleyv1.PermitResponse{Blocks: []*volleyv1.PermitBlock{s.block(m.GetWants()[0].GetId(), 0, 3)}})
					synctest.Wait()
				})
				time.Sleep(time.Second)
				refunds := map[string]uint64{}
				for _, signal := range s.client.NextRequest().GetSignals() {
					for _, c := range signal.GetLess() {
						refunds[c.GetDimension()] += c.GetAmount()
					}
				}
				if refunds["requests"] != tt.want || refunds["tokens"] != 10*tt.want {
					t.Errorf("refunds %v, want those of %d permits", refunds, tt.want)
				}
			})
		})
	}
}
