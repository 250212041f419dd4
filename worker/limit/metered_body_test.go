// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"bufio"
	"cmp"
	"compress/gzip"
	"io"
	"maps"
	"net/http"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// meteredTaker also records bills.
type meteredTaker struct {
	fakeTaker
	bills chan *volleyv1.Bill
}

func (m *meteredTaker) AddToBill(_ uint64, _ string, delta *volleyv1.Bill) {
	if delta.GetRequests() > 0 {
		m.bills <- proto.CloneOf(delta)
	}
}

type amounts = map[string]uint64

// countCosts returns what the only permit was taken for, and what counts in the end in a window without --credit.
func (m *meteredTaker) countCosts() (taken, counted amounts) {
	taken = amounts{}
	for _, c := range (<-m.asked).Limits[0].GetCosts() {
		taken[c.GetDimension()] = c.GetAmount()
	}
	counted = maps.Clone(taken)
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, s := range m.signals["llm"] {
		for _, c := range s.More {
			counted[c.GetDimension()] += c.GetAmount()
		}
		for _, c := range s.Less {
			if s.Guess || c.GetDimension() == moneyDimension {
				counted[c.GetDimension()] -= c.GetAmount()
			}
		}
	}
	return taken, counted
}

// newMeteredProxy has a limit that allows 5,000 of each dimension.
func newMeteredProxy(t *testing.T, price *volleyv1.Price, dimensions []string, upstream http.HandlerFunc) (string, *meteredTaker) {
	l := &volleyv1.Limit{Name: "llm"}
	if price != nil {
		l.Prices = []*volleyv1.Price{price}
	}
	for _, d := range dimensions {
		l.Rates = append(l.Rates, &volleyv1.Rate{Dimension: d, Amount: 5000})
	}
	settings := &Settings{}
	settings.Replace([]*volleyv1.Limit{l})
	taker := &meteredTaker{fakeTaker{asked: make(chan Request, 1)}, make(chan *volleyv1.Bill, 2)}
	base, _ := newProxyOf(t, Requester{Taker: taker, Job: 3, Settings: settings}, serve(t, true, upstream), "")
	return base, taker
}

func TestProxyMeters(t *testing.T) {
	t.Parallel()
	const (
		prompt = `{"model": "m", "max_tokens": 100, "messages": ["12345678"]}`
		usage  = `{"model": "m", "usage": {"input_tokens": 10, "cache_read_input_tokens": 20, "cache_creation_input_tokens": 30, "output_tokens": 40}}`
	)
	perToken := &volleyv1.Price{Model: "m", Input: 1, Cached: 0.5, CacheWrite: 2, Output: 10}
	perRequest := &volleyv1.Price{Request: 0.005}
	billOfUsage := func(nanos, unpriced uint64) *volleyv1.Bill {
		return &volleyv1.Bill{Requests: 1, InputTokens: 10, CachedTokens: 20, CacheWriteTokens: 30, OutputTokens: 40, CostNanos: nanos, Unpriced: unpriced}
	}
	photos := strings.Repeat(`"`+strings.Repeat("Ab1+", 100_000)+`",`, 4)
	for _, tt := range []struct {
		name, call, body, header, answer string
		status                           int
		isCompressed                     bool
		price                            *volleyv1.Price
		dimensions                       []string
		taken, counted                   amounts
		bill                             *volleyv1.Bill
	}{
		{
			name: "each kind apart", body: prompt, price: perToken, dimensions: []string{"tokens.input", "tokens.cached", "tokens.output"}, bill: billOfUsage(480_000, 0),
			taken:   amounts{"tokens": 102, "tokens.input": 2, "tokens.output": 100, "cost": 1002},
			counted: amounts{"tokens": 102, "tokens.input": 40, "tokens.cached": 20, "tokens.output": 40, "cost": 480},
		},
		{name: "the user's own dimensions", body: prompt, dimensions: []string{"input_tokens", "cost"}, taken: amounts{"tokens": 102}, counted: amounts{"tokens": 102}, bill: billOfUsage(0, 0)},
		{name: "compressed", body: prompt, isCompressed: true, taken: amounts{"tokens": 102}, counted: amounts{"tokens": 102}, bill: billOfUsage(0, 0)},
		{name: "photos", body: strings.Replace(prompt, "[", "["+photos, 1), dimensions: []string{"tokens"}, taken: amounts{"tokens": 5000}, counted: amounts{"tokens": 160}, bill: billOfUsage(0, 0)},
		{name: "no price", body: prompt, price: &volleyv1.Price{Model: "other"}, taken: amounts{"tokens": 102}, counted: amounts{"tokens": 102}, bill: billOfUsage(0, 1)},
		{name: "only the answer names the model", body: "a form", price: perToken, counted: amounts{"tokens": 100, "cost": 480}, bill: billOfUsage(480_000, 0)},
		{name: "stated", body: prompt, header: "tokens=7", price: perToken, taken: amounts{"tokens": 7, "cost": 1002}, counted: amounts{"tokens": 100, "cost": 480}, bill: billOfUsage(480_000, 0)},
		{
			name: "in the background", call: "POST /responses", body: `{"model": "m", "input": "a", "background": true}`, answer: "{}",
			taken: amounts{"tokens": 1024}, counted: amounts{"tokens": 1001}, bill: &volleyv1.Bill{Requests: 1, InputTokens: 1, OutputTokens: 1000, Estimated: 1},
		},
		{name: "stated money", header: "cost=40", answer: "{}", price: perToken, taken: amounts{"cost": 40}, counted: amounts{"cost": 40}, bill: &volleyv1.Bill{Requests: 1, CostNanos: 40_000}},
		{name: "stated money and usage", header: "cost=40", price: perToken, taken: amounts{"cost": 40}, counted: amounts{"tokens": 100, "cost": 480}, bill: billOfUsage(480_000, 0)},
		{name: "stated money and no price", header: "cost=40", price: &volleyv1.Price{Model: "other"}, taken: amounts{"cost": 40}, counted: amounts{"tokens": 100, "cost": 40}, bill: billOfUsage(40_000, 0)},
		{name: "stated kind", header: "tokens.input=9", answer: "{}", dimensions: []string{"tokens.input"}, taken: amounts{"tokens.input": 9}, counted: amounts{"tokens.input": 9}},
		{name: "old answer", call: "GET /responses/r", price: &volleyv1.Price{Input: 1, Request: 1}},
		{name: "counting", call: "POST /messages/count_tokens", body: prompt, price: perRequest},
		{name: "paid request", call: "GET /files", price: perRequest, taken: amounts{"cost": 5000}, counted: amounts{"cost": 5000}, bill: &volleyv1.Bill{Requests: 1, CostNanos: 5e6}},
		{name: "not modified", call: "GET /places", status: 304, price: perRequest, taken: amounts{"cost": 5000}, counted: amounts{"cost": 0}},
		{name: "failed", status: 400, price: perRequest, taken: amounts{"cost": 5000}, counted: amounts{"cost": 0}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			base, taker := newMeteredProxy(t, tt.price, tt.dimensions, func(w http.ResponseWriter, req *http.Request) {
				_, _ = io.Copy(io.Discard, req.Body)
				w.Header().Set("Content-Type", "application/json")
				var out io.Writer = w
				if tt.isCompressed {
					w.Header().Set("Content-Encoding", "gzip")
					z := gzip.NewWriter(w)
					defer z.Close()
					out = z
				}
				w.WriteHeader(cmp.Or(tt.status, http.StatusOK))
				_, _ = io.WriteString(out, cmp.Or(tt.answer, usage))
			})
			method, path, _ := strings.Cut(cmp.Or(tt.call, "POST /messages"), " ")
			fetch(t, client(t), method, base+path, tt.body, costHeader, tt.header)
			if len(taker.bills) != 1 {
				t.Fatalf("%d bills when the client has its answer", len(taker.bills))
			}
			if bill := <-taker.bills; !proto.Equal(bill, cmp.Or(tt.bill, &volleyv1.Bill{Requests: 1})) {
				t.Errorf("bill %v", bill)
			}
			if taken, counted := taker.countCosts(); !maps.Equal(taken, tt.taken) || !maps.Equal(counted, tt.counted) {
				t.Errorf("taken %v, counted %v", taken, counted)
			}
		})
	}
}

// TestClientHangsUp: a stream is credited only if its last event has come.
func TestClientHangsUp(t *testing.T) {
	t.Parallel()
	for last, want := range map[string]uint64{"data: [DONE]": 301, ": more to come": 1024} {
		base, taker := newMeteredProxy(t, nil, nil, func(w http.ResponseWriter, req *http.Request) {
			w.Header().Set("Content-Type", "text/event-stream")
			_, _ = io.WriteString(w, strings.Repeat(`data: {"choices": [{"delta": {"content": "word"}}]}`+"\n\n", 300)+last+"\n\n")
			_ = http.NewResponseController(w).Flush()
			<-req.Context().Done()
		})
		resp, err := client(t).Post(base+"/chat/completions", "application/json", strings.NewReader(`{"messages": ["a"]}`))
		if err != nil {
			t.Fatal(err)
		}
		for lines := bufio.NewScanner(resp.Body); lines.Scan(); {
			if lines.Text() == last {
				break
			}
		}
		resp.Body.Close()
		bill := <-taker.bills
		if _, counted := taker.countCosts(); counted["tokens"] != want || bill.GetOutputTokens() != 300 || bill.GetEstimated() != 1 {
			t.Errorf("at %q: counted %v, bill %v", last, counted, bill)
		}
	}
}

func TestMediaWithoutTokensNeedsPriceOfRequest(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		price    *volleyv1.Price
		unpriced uint64
	}{
		{&volleyv1.Price{Model: "other", Request: 1}, 1},
		{&volleyv1.Price{Input: 1, Output: 1}, 1},
		{&volleyv1.Price{Request: 1}, 0},
		{&volleyv1.Price{Model: "m"}, 0}, // it is free
	} {
		c := requestCost{hasBody: true, settings: &volleyv1.Limit{Prices: []*volleyv1.Price{tt.price}}}
		c.request.IsForMedia = true
		if bill := c.billFor(outcome{model: "m", isWhole: true}); bill.GetUnpriced() != tt.unpriced {
			t.Errorf("with the price %v, the bill is %v", tt.price, bill)
		}
	}
}
