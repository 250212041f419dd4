// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"sync"
	"time"
)

// items is the size of the catalogue.
const items = 5000

// item is a page of the catalogue.
type item struct {
	Name    string   `json:"name"`
	Cents   int      `json:"cents"`
	Related []string `json:"related"`
}

// newItem returns an item whose links lead on to all others, and back.
func newItem(id int) item {
	it := item{Name: "Item " + strconv.Itoa(id), Cents: 99 + id*37%9900}
	for _, other := range []int{id / 2, 2 * id, 2*id + 1} {
		if 1 <= other && other <= items {
			it.Related = append(it.Related, "/items/"+strconv.Itoa(other))
		}
	}
	return it
}

// api is a catalogue that serves a fixed number of requests in any sliding second.
type api struct {
	mu      sync.Mutex
	last    []time.Time // of the last requests that were served, in a ring
	next    int         // the oldest of them
	first   time.Time
	served  int
	refused int
}

func newAPI(rate int) *api { return &api{last: make([]time.Time, rate)} }

// admit reports whether a request is served, and if not, how long until one is.
func (a *api) admit() (ok bool, wait time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := time.Now()
	if wait = time.Second - now.Sub(a.last[a.next]); a.served >= len(a.last) && wait > 0 {
		a.refused++
		return false, wait
	}
	if a.served == 0 {
		a.first = now
	}
	a.last[a.next] = now
	a.next = (a.next + 1) % len(a.last)
	a.served++
	return true, 0
}

func (a *api) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	if ok, wait := a.admit(); !ok {
		// Fractional seconds are not standard, but rounding down to 0 would be useless.
		w.Header().Set("Retry-After", strconv.FormatFloat((wait+time.Millisecond).Seconds(), 'f', 3, 64))
		http.Error(w, "too many requests", http.StatusTooManyRequests)
		return
	}
	id, err := strconv.Atoi(req.PathValue("id"))
	if err != nil || id < 1 || id > items {
		http.Error(w, "no such item", http.StatusNotFound)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(newItem(id)) // the caller has gone
}

// report summarizes the requests served and refused.
func (a *api) report() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	text := fmt.Sprintf("%d requests served, %d refused", a.served, a.refused)
	newest := a.last[(a.next+len(a.last)-1)%len(a.last)]
	if d := newest.Sub(a.first); a.served > 1 && d > 0 {
		rate := float64(a.served-1) / d.Seconds()
		text += fmt.Sprintf("; %.1f a second, %.1f%% of what is allowed", rate, 100*rate/float64(len(a.last)))
	}
	return text
}

// serve serves until ctx ends.
func serve(ctx context.Context, address string, rate int, stdout io.Writer) error {
	l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", address)
	if err != nil {
		return err
	}
	a := newAPI(rate)
	mux := http.NewServeMux()
	mux.Handle("GET /items/{id}", a)
	s := &http.Server{Handler: mux, ReadHeaderTimeout: time.Minute}
	defer context.AfterFunc(ctx, func() { _ = s.Close() })() // Serve says so
	fmt.Fprintf(stdout, "http://%s allows %d requests a second; Ctrl-C stops it\n", l.Addr(), rate)
	if err := s.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	fmt.Fprintln(stdout, a.report())
	return nil
}
