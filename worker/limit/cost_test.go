// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
)

// TestProxyRefund: what is refused, or fails, has cost nothing in the end, each time that it
// was sent.
func TestProxyRefund(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name     string
		statuses []int
		less     uint64
	}{
		{"refused twice", []int{429, 429, 200}, 2 * 107},
		{"an error", []int{500}, 107},
		{"a mistake", []int{400}, 107},
		{"served", []int{200}, 0},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			var seen atomic.Int64
			up := serve(t, false, func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Content-Type", "application/json")
				w.Header().Set("Retry-After", "0.001")
				w.WriteHeader(tt.statuses[seen.Add(1)-1])
				fmt.Fprint(w, `{"usage": {"total_tokens": 107}}`)
			})
			f := &fakeTaker{}
			base, _ := newProxy(t, f, up, "")
			fetch(t, client(t), "POST", base+"/v1/messages", `{"max_tokens": 100, "messages": [{"role": "user", "content": "say \"hello\""}]}`, "Content-Type", "application/json")
			f.settled()
			var less uint64
			for _, s := range f.signals["llm"] {
				for _, c := range s.Less {
					less += c.GetAmount()
				}
				if len(s.More) > 0 || len(s.Less) > 0 && (s.Job != 3 || s.Guess) {
					t.Errorf("signal %+v", s)
				}
			}
			if less != tt.less {
				t.Errorf("%d tokens less, want %d", less, tt.less)
			}
		})
	}
}

// TestProxyGuess: a request that does not say how long its answer may be is taken to cost what
// answers have cost before.
func TestProxyGuess(t *testing.T) {
	t.Parallel()
	const usage, form = `{"usage": {"total_tokens": 50}}`, "application/x-www-form-urlencoded" // as curl -d says
	var answer atomic.Value
	answer.Store(usage)
	up := serve(t, false, func(w http.ResponseWriter, req *http.Request) {
		if req.Method == "POST" && req.Header.Get("Accept-Encoding") != "identity" && answer.Load() == usage {
			t.Errorf("Accept-Encoding: %s", req.Header.Get("Accept-Encoding"))
		}
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, answer.Load().(string))
	})
	f := &fakeTaker{asked: make(chan Request, 9)}
	base, _ := newProxy(t, f, up, "")
	for _, tt := range []struct {
		name, method, path, body, answer string
		cost                             uint64
		guessed                          bool
		more, less                       uint64
	}{
		{"the first", "POST", "/v1/chat", `{"model": "m"}`, usage, 1024, true, 0, 974},
		{"the second", "POST", "/v1/chat", `{"model": "m"}`, usage, 56, true, 0, 6},
		{"with a bound", "POST", "/v1/chat", `{"model": "m", "max_tokens": 40}`, usage, 40, false, 10, 0},
		{"another path", "POST", "/v1/answers", ` {"contents": [{"text": "12345678"}]}`, `{"usageMetadata": {"promptTokenCount": 3, "totalTokenCount": 2000}}`, 1024, true, 976, 0},
		{"no language model", "POST", "/v1/cars", `{"model": "beetle"}`, `{"id": 5}`, 1024, true, 0, 1024},
		{"and again", "POST", "/v1/cars", `{"model": "beetle"}`, `{"id": 6}`, 0, false, 0, 0},
		{"nothing is asked", "GET", "/v1/chat", "", `{"id": 7}`, 0, false, 0, 0},
	} {
		answer.Store(tt.answer)
		resp, text := fetch(t, client(t), tt.method, base+tt.path, tt.body, "Content-Type", form)
		f.settled()
		r := <-f.asked
		var cost, more, less uint64
		for _, c := range r.Limits[0].GetCosts() {
			cost += c.GetAmount()
		}
		f.mu.Lock()
		for _, s := range f.signals["llm"] {
			for _, c := range s.More {
				more += c.GetAmount()
			}
			for _, c := range s.Less {
				less += c.GetAmount()
			}
		}
		f.signals = nil
		f.mu.Unlock()
		if resp.StatusCode != 200 || text != tt.answer || cost != tt.cost || r.Guessed != tt.guessed || more != tt.more || less != tt.less {
			t.Errorf("%s: %s, taken to cost %d (guessed %t), %d more, %d less; want %d (%t), %d, %d", tt.name, resp.Status, cost, r.Guessed, more, less, tt.cost, tt.guessed, tt.more, tt.less)
		}
	}
}

// TestProxyRefusedCost: a misspelt cost is a mistake of the request, and a guess is no reason
// to refuse one.
func TestProxyRefusedCost(t *testing.T) {
	t.Parallel()
	up := serve(t, false, func(http.ResponseWriter, *http.Request) {})
	f := &fakeTaker{judge: func(r Request) error {
		for _, c := range r.Limits[0].GetCosts() {
			switch {
			case r.Named && c.GetDimension() != "tokens":
				return &RefusedError{Reason: "limit llm counts requests, tokens", BadRequest: true}
			case c.GetAmount() > 100:
				e := &RefusedError{Reason: "it would never start"}
				if r.Guessed {
					e.MaxGuess = 100
				}
				return e
			}
		}
		return nil
	}}
	base, _ := newProxy(t, f, up, "")
	for _, tt := range []struct {
		name, cost, body string
		status           int
	}{
		{"misspelt", "tokns=5", "{}", 400},
		{"right", "tokens=5", "{}", 200},
		{"too much", "tokens=101", "{}", 403},
		{"a guess", "", `{"model": "m"}`, 200},
	} {
		resp, text := fetch(t, client(t), "POST", base+"/", tt.body, costHeader, tt.cost)
		if resp.StatusCode != tt.status || tt.status == 400 && !strings.Contains(text, "volley: limit llm counts requests, tokens") {
			t.Errorf("%s: %s %s", tt.name, resp.Status, text)
		}
	}
}
