// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"context"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/internal/answers"
)

func TestAbandonedCallIsBilled(t *testing.T) {
	t.Parallel()
	for name, isAnswered := range map[string]bool{"by its usage": true, "by its estimate": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, leave := context.WithCancel(t.Context())
			defer leave()
			answer := make(chan struct{})
			upstream := serve(t, false, func(w http.ResponseWriter, req *http.Request) {
				_, _ = io.Copy(io.Discard, req.Body)
				leave()
				select {
				case <-answer:
					w.Header().Set("Content-Type", "application/json")
					_, _ = io.WriteString(w, `{"id": "`+strings.Repeat("x", 1<<20)+`", "usage": {"prompt_tokens": 10, "completion_tokens": 80}}`)
				case <-req.Context().Done():
				}
			})
			settings := &Settings{}
			settings.Replace([]*volleyv1.Limit{{Name: "llm", Prices: []*volleyv1.Price{{Output: 10}}}})
			keeper := &answers.Keeper{}
			keeper.BeginProcess(answers.Program{Patience: time.Hour})
			defer keeper.EndProcess()
			taker := newBillingTaker()
			base, _ := newProxyOf(t, Requester{Taker: taker, Settings: settings, Answers: keeper, Job: 3}, upstream, "")
			req, _ := http.NewRequestWithContext(ctx, http.MethodPost, base+"/v1/chat/completions", strings.NewReader(`{"model": "m", "max_tokens": 100, "messages": []}`))
			if resp, err := client(t).Do(req); err == nil {
				_ = resp.Body.Close()
				t.Fatal("the client has got an answer")
			}
			want := uint64(80)
			if isAnswered {
				close(answer)
			} else {
				keeper.GiveUp()
				want = 100
			}
			got := taker.await(func(b *volleyv1.Bill) bool { return b.GetRequests() > 0 })
			if got.GetOutputTokens() != want || got.GetCostNanos() == 0 || (got.GetEstimated() == 0) != isAnswered {
				t.Errorf("bill %v, want %d output tokens", got, want)
			}
		})
	}
}
