// SPDX-License-Identifier: Apache-2.0

package agree

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptrace"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/volley-batch/volley/coordinator/permit"
	"github.com/volley-batch/volley/internal/job/bill"
	"github.com/volley-batch/volley/internal/sys/clock"
	"github.com/volley-batch/volley/internal/testing/longtest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/limit"
)

const (
	// largestAnswer is in tokens of the dear model, and 1 % of smallBudget.
	largestAnswer = 20_000
	smallBudget   = 100 * largestAnswer
	// dearPrice is in millionths of the currency for each token.
	dearPrice = 10
)

// paidCall is a request, and what the server makes of it.
type paidCall struct {
	model         string
	prompt        int // characters
	maxTokens     int // 0: none
	input, output int
}

// callMaker returns the next call, given the part of the budget that is spent.
type callMaker func(r *rand.Rand, spent float64) paidCall

func answerOf(tokens float64) paidCall {
	return paidCall{model: "dear", input: 5, output: int(min(max(tokens, 10), largestAnswer)) - 5}
}

// budgetRun has real proxies, clients and an authority between programs and a server. It needs a bubble of synctest.
type budgetRun struct {
	// holder is "run", "flow" or "limit", and unit "cost" or "tokens". amount is in tokens of the dear model.
	holder, unit     string
	amount           float64
	workers, callers int
	makeCall         callMaker
	// tokenTime is what the server takes for each token of an answer, after a second.
	tokenTime time.Duration

	mu                 sync.Mutex
	random             *rand.Rand
	spent              float64 // in the unit of amount
	inFlight           int
	mostInFlight       int
	lastCallAt, fullAt time.Time
	stops              []permit.Stop
}

type paidCallKey struct{}

// RoundTrip is the server.
func (b *budgetRun) RoundTrip(req *http.Request) (*http.Response, error) {
	ctx := req.Context()
	httptrace.ContextClientTrace(ctx).GotConn(httptrace.GotConnInfo{Conn: unusedConn{}})
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	call, _ := ctx.Value(paidCallKey{}).(paidCall)
	cost := float64(call.input + call.output)
	if call.model == "cheap" && b.unit == "cost" {
		cost /= 100
	}
	b.mu.Lock()
	b.spent += cost
	b.inFlight++
	b.lastCallAt = time.Now()
	if b.inFlight > b.mostInFlight {
		b.mostInFlight = b.inFlight
		b.fullAt = time.Now()
	}
	b.mu.Unlock()
	<-time.After(time.Second + time.Duration(call.output)*b.tokenTime)
	b.mu.Lock()
	b.inFlight--
	b.mu.Unlock()
	body := fmt.Sprintf(`{"model": %q, "usage": {"prompt_tokens": %d, "completion_tokens": %d}}`, call.model, call.input, call.output)
	return &http.Response{StatusCode: http.StatusOK, Header: http.Header{"Content-Type": {"application/json"}}, ContentLength: -1, Body: io.NopCloser(strings.NewReader(body))}, nil
}

type unusedConn struct{ net.Conn }

func (unusedConn) Close() error { return nil }

func bubbleNow() clock.Moment { return clock.Moment(time.Now().UnixNano()) }

func (b *budgetRun) newAuthority() (*permit.Authority, *volleyv1.Limit) {
	spec := &volleyv1.Limit{
		Name: "llm", Rates: []*volleyv1.Rate{{Amount: 60_000, WindowMs: 60_000}},
		Prices: []*volleyv1.Price{{Model: "dear", Input: dearPrice, Output: dearPrice}, {Model: "cheap", Input: dearPrice / 100.0, Output: dearPrice / 100.0}},
	}
	budget := &volleyv1.Budget{Tokens: uint64(b.amount)}
	rate := &volleyv1.Rate{Dimension: b.unit, Amount: uint64(b.amount), Calendar: volleyv1.Calendar_CALENDAR_MONTH}
	if b.unit == "cost" {
		budget = &volleyv1.Budget{CostNanos: uint64(b.amount) * dearPrice * bill.NanosPerMillionth}
		rate.Amount *= dearPrice
	}
	if b.holder == "limit" {
		spec.Rates = append(spec.Rates, rate)
	}
	a := permit.New("clock", bubbleNow(), []permit.Stored{{Limit: spec}})
	if b.holder != "limit" {
		a.Requester = func(permit.Source, uint64) permit.Requester {
			return permit.Requester{BudgetOwners: permit.BudgetOwners{1}}
		}
		a.Budgets.Set(bubbleNow(), permit.Run{Job: 1, Budget: budget})
	}
	return a, spec
}

// run returns when the run is stopped, when no call has been sent for a long time, or after maxTime.
func (b *budgetRun) run(seed uint64, maxTime time.Duration) {
	b.random = rand.New(rand.NewPCG(seed, 0))
	b.lastCallAt = time.Now()
	authority, spec := b.newAuthority()
	settings := &limit.Settings{}
	settings.Replace([]*volleyv1.Limit{spec})
	transport := &http.Transport{}
	transport.RegisterProtocol("api", b)
	ctx, cancel := context.WithTimeout(context.Background(), maxTime)
	var callers sync.WaitGroup
	var clients []*limit.Client
	wake := make(chan struct{}, 1)
	for range b.workers {
		c := limit.NewSimulatedWorker(func() {
			select {
			case wake <- struct{}{}:
			default:
			}
		}, bubbleNow, transport)
		clients = append(clients, c.Client)
		for i := range b.callers / b.workers {
			job := uint64(1)
			if b.holder != "run" {
				job = 2 + uint64(i%3)
			}
			callers.Go(func() { b.callUntilStopped(ctx, c.Route(job, "llm", settings)) })
		}
	}
	b.coordinate(ctx, authority, clients, wake)
	cancel()
	callers.Wait()
	for _, c := range clients {
		c.Close()
	}
}

func (b *budgetRun) callUntilStopped(ctx context.Context, r http.RoundTripper) {
	for ctx.Err() == nil {
		b.mu.Lock()
		call := b.makeCall(b.random, b.spent/b.amount)
		b.mu.Unlock()
		body := fmt.Sprintf(`{"model": %q, "max_tokens": %d, "messages": [{"content": %q}]}`, call.model, call.maxTokens, strings.Repeat("7", call.prompt))
		req, _ := http.NewRequestWithContext(context.WithValue(ctx, paidCallKey{}, call), http.MethodPost, "api://host/v1/chat/completions", strings.NewReader(body))
		resp, err := r.RoundTrip(req)
		if err != nil {
			return
		}
		_, _ = io.Copy(io.Discard, resp.Body)
		_ = resp.Body.Close()
	}
}

// coordinate does the part of package dispatch. Requests take a few milliseconds, so that grants cross them.
func (b *budgetRun) coordinate(ctx context.Context, a *permit.Authority, clients []*limit.Client, wake <-chan struct{}) {
	var now clock.Moment
	grant := func(sent map[int]int64) {
		now = max(now+1, bubbleNow())
		if a.Reserve(now) != nil {
			a.Reserved()
		}
		responses, _ := a.Grant(now, time.Now().UnixMilli())
		for i, c := range clients {
			r := cmp.Or(responses[permit.Source(i)], &volleyv1.PermitResponse{})
			r.Now = int64(now)
			r.Epoch = 1
			r.Sent = sent[i]
			c.Handle(r)
		}
	}
	for !b.isOver() {
		select {
		case <-ctx.Done():
			return
		case <-wake:
		case <-time.After(100 * time.Millisecond):
		}
		requests := map[int]*volleyv1.PermitRequest{}
		for i, c := range clients {
			if m := c.NextRequest(); m != nil {
				requests[i] = m
			}
		}
		<-time.After(4 * time.Millisecond)
		grant(nil)
		for i, m := range requests {
			a.Request(now, time.Now().UnixMilli(), permit.Source(i), m)
			grant(map[int]int64{i: m.GetSent()})
		}
		b.stops = append(b.stops, a.Budgets.TakeStops()...)
	}
}

func (b *budgetRun) isOver() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.stops) > 0 || (b.inFlight == 0 && time.Since(b.lastCallAt) > time.Minute)
}

// sizesOfAnswers has no call above 1 % of smallBudget.
var sizesOfAnswers = map[string]callMaker{
	"any size":     func(r *rand.Rand, _ float64) paidCall { return answerOf(r.Float64() * largestAnswer) },
	"all large":    func(*rand.Rand, float64) paidCall { return answerOf(largestAnswer) },
	"heavy tail":   func(r *rand.Rand, _ float64) paidCall { return answerOf(200 / math.Pow(r.Float64(), 1.2)) },
	"tiny or huge": func(r *rand.Rand, _ float64) paidCall { return answerOf(float64(r.IntN(10)/9) * largestAnswer) },
	"huge from the middle on": func(_ *rand.Rand, spent float64) paidCall {
		return answerOf(1000 + math.Floor(spent*2)*largestAnswer)
	},
	"huge near the end": func(_ *rand.Rand, spent float64) paidCall {
		return answerOf(1000 + math.Floor(spent/0.7)*largestAnswer)
	},
	"huge, then small": func(_ *rand.Rand, spent float64) paidCall { return answerOf(max(1000, (1-spent*2)*largestAnswer)) },
	"two models": func(r *rand.Rand, _ float64) paidCall {
		if r.IntN(5) > 0 {
			return paidCall{model: "cheap", output: 50}
		}
		return answerOf(r.Float64() * largestAnswer)
	},
	"a maximum, and dense prompts": func(r *rand.Rand, _ float64) paidCall {
		n := 1 + r.IntN(8000)
		return paidCall{model: "dear", prompt: n, maxTokens: 100, input: n, output: 100}
	},
	"a maximum that leaves out reasoning": func(r *rand.Rand, _ float64) paidCall {
		return paidCall{model: "dear", maxTokens: 100, output: r.IntN(largestAnswer)}
	},
}

//test:system
func TestBudgetHoldsForAnswersOfAnySize(t *testing.T) {
	t.Parallel()
	for name, makeCall := range sizesOfAnswers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			least := math.Inf(1)
			most := 0.0
			for seed := range uint64(longtest.Size(12, 120)) {
				b := &budgetRun{
					holder: []string{"run", "flow", "limit"}[seed%3], unit: []string{"cost", "tokens"}[seed/3%2], amount: smallBudget,
					workers: 1 + int(seed%4), callers: 400, makeCall: makeCall, tokenTime: time.Duration(seed/6%2) * time.Millisecond,
				}
				synctest.Test(t, func(*testing.T) { b.run(seed, time.Hour) })
				used := b.spent / b.amount
				if used < 0.97 || used > 1.05 || (len(b.stops) > 0) == (b.holder == "limit") {
					t.Errorf("seed %d: %.1f %% of the %s's budget of %s is spent; stops %v", seed, 100*used, b.holder, b.unit, b.stops)
				}
				least = min(least, used)
				most = max(most, used)
			}
			t.Logf("%.1f to %.1f %% spent", 100*least, 100*most)
		})
	}
}

func TestFewCallsAreInFlightUntilAnswersAreMeasured(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name           string
		amount, answer float64
		wantCalls      float64
	}{
		{"answers are six times the guess", 60_000, 6000, 10},
		{"the guess alone exceeds the budget", 500, 50, 10},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			b := &budgetRun{holder: "run", unit: "cost", amount: tt.amount, workers: 2, callers: 64}
			b.makeCall = func(*rand.Rand, float64) paidCall { return answerOf(tt.answer) }
			synctest.Test(t, func(*testing.T) { b.run(0, time.Hour) })
			if calls := b.spent / tt.answer; calls != tt.wantCalls || len(b.stops) != 1 {
				t.Fatalf("%v calls, want %v; stops %v", calls, tt.wantCalls, b.stops)
			}
			if want := fmt.Sprint("may need ", tt.answer*dearPrice/1e6); !strings.HasSuffix(b.stops[0].Reason, want) {
				t.Errorf("reason %q, want the measured cost: %q", b.stops[0].Reason, want)
			}
		})
	}
}

func TestBudgetLetsHundredsOfCallsFlyWithinSeconds(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name      string
		amount    float64
		maxTokens int
		within    time.Duration
	}{
		{"a large budget", 10 * smallBudget, 0, time.Second},
		{"a small budget, and a maximum", smallBudget / 2, 200, 7 * time.Second},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			b := &budgetRun{holder: "run", unit: "cost", amount: tt.amount, workers: 2, callers: 400}
			b.makeCall = func(*rand.Rand, float64) paidCall {
				return paidCall{model: "dear", maxTokens: tt.maxTokens, input: 5, output: 50}
			}
			synctest.Test(t, func(t *testing.T) {
				start := time.Now()
				b.run(0, tt.within)
				if b.mostInFlight < b.callers {
					t.Errorf("%d calls in flight after %s, want %d", b.mostInFlight, b.fullAt.Sub(start), b.callers)
				}
			})
		})
	}
}

// Clients have timeouts, which also run while a call waits for its permit.
func TestCheapCallsWaitForOneAnswerAtMost(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name               string
		maxTokens, callers int
		within             time.Duration // an answer takes a second
	}{
		{"a maximum", 50, 90, 900 * time.Millisecond},
		{"no maximum", 0, 32, 1900 * time.Millisecond},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			b := &budgetRun{holder: "run", unit: "cost", amount: 100_000, workers: 2, callers: tt.callers}
			b.makeCall = func(*rand.Rand, float64) paidCall {
				return paidCall{model: "dear", prompt: 4, maxTokens: tt.maxTokens, input: 10, output: 20}
			}
			synctest.Test(t, func(*testing.T) { b.run(0, tt.within) })
			if b.mostInFlight < b.callers {
				t.Errorf("%d calls in flight, want %d", b.mostInFlight, b.callers)
			}
		})
	}
}
