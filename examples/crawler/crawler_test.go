// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// TestAdmit: the window slides, whatever has gone before.
func TestAdmit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := newAPI(3)
		for _, step := range []struct {
			after time.Duration
			ok    bool
			wait  time.Duration
		}{
			{0, true, 0},
			{600 * time.Millisecond, true, 0},
			{0, true, 0},
			{399 * time.Millisecond, false, time.Millisecond},
			{time.Millisecond, true, 0}, // the first one is a second old
			{0, false, 600 * time.Millisecond},
			{600 * time.Millisecond, true, 0},
			{0, true, 0},
			{0, false, 400 * time.Millisecond},
		} {
			time.Sleep(step.after)
			if ok, wait := a.admit(); ok != step.ok || wait != step.wait {
				t.Errorf("%s later: %t %s, want %t %s", step.after, ok, wait, step.ok, step.wait)
			}
		}
		const want = "6 requests served, 3 refused; 3.1 a second, 104.2% of what is allowed"
		if got := a.report(); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	})
}

func TestFetch(t *testing.T) {
	t.Parallel()
	mux := http.NewServeMux()
	mux.Handle("GET /items/{id}", newAPI(10))
	s := httptest.NewServer(mux)
	defer s.Close()
	var out bytes.Buffer
	err := fetch(t.Context(), s.URL, strings.NewReader(`{"url":"/items/5001"}`+"\n"+`{"url":"/items/2500"}`), &out)
	const want = `{"name":"","cents":0,"add":null,"error":"404 Not Found: no such item"}
{"name":"Item 2500","cents":3499,"add":[{"url":"/items/1250"},{"url":"/items/5000"}]}
`
	if err != nil || out.String() != want {
		t.Errorf("%v\n%swant\n%s", err, &out, want)
	}
}

func TestUsage(t *testing.T) {
	t.Parallel()
	for _, args := range [][]string{nil, {"crawl"}, {"fetch", "a", "b"}, {"serve", "-rate", "0"}} {
		if err := run(t.Context(), args, t.Output(), t.Output()); !errors.Is(err, errUsage) {
			t.Errorf("%q: %v", args, err)
		}
	}
}
