// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"cmp"
	"context"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/job/bill"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const openAINoCredit = `{"error": {"message": "You exceeded your current quota, please check your plan and billing details.", "type": "insufficient_quota"}}`

func TestSaysNoCredit(t *testing.T) {
	t.Parallel()
	withMessage := func(text string) string { return `{"error": {"message": "` + text + `"}}` }
	for _, tt := range []struct {
		name       string
		status     int
		body       string
		retryAfter string
		isWebSite  bool
		want       bool
	}{
		{name: "OpenAI", status: 429, body: openAINoCredit, want: true},
		{name: "OpenAI's rate", status: 429, body: `{"error": {"type": "tokens", "code": "rate_limit_exceeded"}}`},
		{name: "Anthropic", status: 400, body: withMessage("Your credit balance is too low to access the Anthropic API."), want: true},
		{name: "Anthropic's spending limit", status: 400, body: withMessage("You have reached your specified workspace API usage limits."), want: true},
		{name: "an error that quotes a prompt", status: 400, body: withMessage("Invalid value: Your credit balance is too low")},
		{name: "DeepSeek", status: 402, body: withMessage("Insufficient Balance"), want: true},
		{name: "OpenRouter's key", status: 403, body: withMessage("Key limit exceeded (total limit)"), want: true},
		{name: "Google", status: 429, body: withMessage("Your prepayment credits are depleted."), want: true},
		{name: "Google without billing", status: 403, body: `{"error": {"details": [{"reason": "BILLING_DISABLED"}]}}`, want: true},
		{name: "Google's rate", status: 429, body: withMessage("You exceeded your current quota, please check your plan and billing details.")},
		{name: "Alibaba's rate", status: 429, body: `{"error": {"code": "insufficient_quota", "message": "Allocated quota exceeded"}}`},
		{name: "Z.ai", status: 429, body: `{"error": {"code": "1113", "message": "Insufficient balance or no resource package."}}`, want: true},
		{name: "Z.ai's rate", status: 429, body: `{"error": {"code": "1302", "message": "High concurrency usage of this API"}}`},
		{name: "that code elsewhere", status: 400, body: `{"code": "1113"}`, isWebSite: true},
		{name: "Moonshot", status: 429, body: `{"error": {"type": "exceeded_current_quota_error"}}`, want: true},
		{name: "xAI", status: 429, body: `{"error": "Your team t1 has either used all available credits or reached its monthly spending limit."}`, want: true},
		{name: "LiteLLM", status: 429, body: `{"error": {"type": "budget_exceeded", "code": "429"}}`, want: true},
		{name: "a 402 that passes", status: 402, retryAfter: "5"},
		{name: "a page for sale", status: 402, isWebSite: true},
		{name: "an answer about it", status: 200, body: openAINoCredit},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			header := http.Header{"Content-Type": {"application/json"}, "Retry-After": {tt.retryAfter}}
			resp := &http.Response{StatusCode: tt.status, Header: header, Body: io.NopCloser(strings.NewReader(tt.body))}
			if got := saysNoCredit(resp, !tt.isWebSite); got != tt.want {
				t.Errorf("got %t", got)
			}
			if rest, _ := io.ReadAll(resp.Body); string(rest) != tt.body {
				t.Errorf("the program would get %q", rest)
			}
		})
	}
}

// billingTaker passes on what is billed.
type billingTaker struct {
	fakeTaker
	billed chan *volleyv1.Bill
}

func newBillingTaker() *billingTaker { return &billingTaker{billed: make(chan *volleyv1.Bill, 100)} }

func (b *billingTaker) AddToBill(_ uint64, _ string, delta *volleyv1.Bill) {
	b.billed <- bill.Sum(delta)
}

// await returns the first charge for which the condition holds.
func (b *billingTaker) await(holds func(*volleyv1.Bill) bool) *volleyv1.Bill {
	for {
		if delta := <-b.billed; holds(delta) {
			return delta
		}
	}
}

func TestRefusalForCreditReachesOnlyProgramsThatGoOn(t *testing.T) {
	t.Parallel()
	for name, stops := range map[string]bool{"the job stops": true, "it goes on": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			upstream := serve(t, false, func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Content-Type", "application/json")
				w.WriteHeader(http.StatusTooManyRequests)
				_, _ = io.WriteString(w, openAINoCredit)
			})
			taker := newBillingTaker()
			base, _ := newProxyOf(t, Requester{Taker: taker, Job: 3, StopsWithoutCredit: stops}, upstream, "")
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			status := make(chan int)
			go func() {
				defer close(status)
				req, _ := http.NewRequestWithContext(ctx, http.MethodPost, base+"/chat/completions", strings.NewReader(`{"model": "m"}`))
				if resp, err := client(t).Do(req); err == nil {
					_ = resp.Body.Close()
					status <- resp.StatusCode
				}
			}()
			taker.await(func(b *volleyv1.Bill) bool { return b.GetNoCredit() > 0 })
			wantStatus := http.StatusTooManyRequests
			wantTries := maxTries
			if stops {
				stop()
				wantStatus = 0
				wantTries = 1
			}
			got := <-status
			if tries, _, _ := taker.settled(); got != wantStatus || tries != wantTries {
				t.Errorf("status %d after %d tries, want %d after %d", got, tries, wantStatus, wantTries)
			}
		})
	}
}

func TestLackOfCreditInAStream(t *testing.T) {
	t.Parallel()
	for event, want := range map[string]uint64{
		openAINoCredit: 1,
		`{"choices": [{"delta": {"content": "{\"type\": \"insufficient_quota\"}"}}]}`:      0,
		`{"error": {"code": "insufficient_quota", "message": "Allocated quota exceeded"}}`: 0,
	} {
		upstream := serve(t, false, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "text/event-stream")
			_, _ = io.WriteString(w, "data: "+event+"\n\n")
		})
		taker := newBillingTaker()
		base, _ := newProxyOf(t, Requester{Taker: taker, Job: 3}, upstream, "")
		fetch(t, client(t), http.MethodPost, base+"/v1/chat/completions", `{"model": "m", "messages": []}`)
		if got := taker.await(func(b *volleyv1.Bill) bool { return b.GetRequests() > 0 }); got.GetNoCredit() != want {
			t.Errorf("%s: bill %v", event, got)
		}
	}
}

func TestPostsThatAreNotUnderstood(t *testing.T) {
	t.Parallel()
	forTokens := &volleyv1.Price{Input: 1, Output: 4}
	for _, tt := range []struct {
		name, method, path, answer, stated string
		price                              *volleyv1.Price
		want                               string
	}{
		{name: "a batch", path: "/v1/batches", price: forTokens, want: "batches"},
		{name: "a run of an assistant", path: "/v1/threads/t1/runs", price: forTokens, want: "runs"},
		{name: "only other models have prices", path: "/v1/batches", price: &volleyv1.Price{Model: "m", Input: 1}, want: "batches"},
		{name: "its usage is read", path: "/v2/ask", answer: `{"usage": {"total_tokens": 5}}`, price: forTokens},
		{name: "its cost is stated", path: "/v1/batches", stated: "cost=40000", price: forTokens},
		{name: "requests have a price", path: "/v1/batches", price: &volleyv1.Price{Input: 1, Request: 0.5}},
		{name: "there are no prices", path: "/v1/batches"},
		{name: "a model's error", path: "/v1/chat/completions", answer: `{"error": {"message": "no"}}`, price: forTokens},
		{name: "an upload", path: "/v1/files", price: forTokens},
		{name: "Google's upload", path: "/upload/v1beta/files", price: forTokens},
		{name: "a message of a thread", path: "/v1/threads/t1/messages", price: forTokens},
		{name: "a count", path: "/v1/messages/count_tokens", price: forTokens},
		{name: "a login", path: "/oauth2/v4/token", price: forTokens},
		{name: "a cancel", path: "/v1/batches/b1/cancel", price: forTokens},
		{name: "no POST", method: http.MethodPut, path: "/v1/things", price: forTokens},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			upstream := serve(t, false, func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Content-Type", "application/json")
				_, _ = io.WriteString(w, cmp.Or(tt.answer, `{"id": "b1"}`))
			})
			limit := &volleyv1.Limit{Name: "llm"}
			if tt.price != nil {
				limit.Prices = []*volleyv1.Price{tt.price}
			}
			settings := &Settings{}
			settings.Replace([]*volleyv1.Limit{limit})
			taker := newBillingTaker()
			base, _ := newProxyOf(t, Requester{Taker: taker, Settings: settings, Job: 3}, upstream, "")
			fetch(t, client(t), cmp.Or(tt.method, http.MethodPost), base+tt.path, `{"id": "f1"}`, costHeader, tt.stated)
			got := taker.await(func(b *volleyv1.Bill) bool { return b.GetRequests() > 0 })
			if got.GetNotUnderstoodEndpoint() != tt.want || (got.GetNotUnderstood() == 1) != (tt.want != "") {
				t.Errorf("bill %v, want the endpoint %q", got, tt.want)
			}
		})
	}
}
