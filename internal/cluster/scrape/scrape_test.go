// SPDX-License-Identifier: Apache-2.0

package scrape

import (
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// patience bounds every wait of a test: beyond it something hangs.
const patience = 2 * time.Minute

// open serves a page whose one metric counts how often it was asked.
func open(t *testing.T) (addr string, asked *atomic.Int64, stop func()) {
	t.Helper()
	asked = new(atomic.Int64)
	g := prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "asked", Help: "How often."}, func() float64 { return float64(asked.Add(1)) })
	l, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- Serve(ctx, l, New(slog.New(slog.DiscardHandler), g)) }()
	stop = func() {
		cancel()
		select {
		case err := <-done:
			if err != nil {
				t.Error(err)
			}
		case <-time.After(patience):
			t.Fatal("it does not end")
		}
	}
	return l.Addr().String(), asked, stop
}

func get(t *testing.T, method, url string) (int, string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, url, http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	r, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = r.Body.Close() }()
	b, err := io.ReadAll(r.Body)
	if err != nil {
		t.Fatal(err)
	}
	return r.StatusCode, string(b)
}

func TestServe(t *testing.T) {
	t.Parallel()
	addr, asked, stop := open(t)
	for range 50 {
		if code, text := get(t, http.MethodGet, "http://"+addr+"/metrics"); code != http.StatusOK || !strings.Contains(text, "# HELP asked How often.\n# TYPE asked gauge\nasked ") {
			t.Fatalf("%d %s", code, text)
		}
	}
	if code, _ := get(t, http.MethodPost, "http://"+addr+"/metrics"); code != http.StatusMethodNotAllowed {
		t.Errorf("POST: %d", code)
	}
	if code, _ := get(t, http.MethodGet, "http://"+addr+"/debug/pprof/"); code != http.StatusNotFound {
		t.Errorf("another page: %d", code)
	}
	if n := asked.Load(); n < 1 {
		t.Errorf("collected %d times", n)
	}
	stop()
}

// TestOneRenderingASecond: whoever asks more often is given the same bytes.
func TestOneRenderingASecond(t *testing.T) {
	t.Parallel()
	n := 0.0
	p := New(slog.New(slog.DiscardHandler), prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "n"}, func() float64 { n++; return n }))
	first := p.Text()
	p.at = time.Now().Add(time.Hour) // it stays new, however slow this machine is
	if again := p.Text(); n != 1 || &again[0] != &first[0] {
		t.Errorf("rendered %v times", n)
	}
	p.at = time.Now().Add(-2 * cacheTTL)
	if next := p.Text(); n != 2 || string(next) == string(first) {
		t.Errorf("an old rendering was given: %s", next)
	}
}

// TestFewConnections: more than the bound wait, and have their turn.
func TestFewConnections(t *testing.T) {
	t.Parallel()
	addr, _, stop := open(t)
	defer stop()
	var held []net.Conn
	for range maxConns {
		c, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		held = append(held, c)
		// It is accepted once it has an answer.
		if _, err := io.WriteString(c, "GET /metrics HTTP/1.1\r\nHost: x\r\n\r\n"); err != nil {
			t.Fatal(err)
		}
		if _, err := c.Read(make([]byte, 1)); err != nil {
			t.Fatal(err)
		}
	}
	waits, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = waits.Close() }()
	if _, err := io.WriteString(waits, "GET /metrics HTTP/1.1\r\nHost: x\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	_ = waits.SetReadDeadline(time.Now().Add(50 * time.Millisecond))
	if _, err := waits.Read(make([]byte, 1)); err == nil {
		t.Error("one more than the bound has an answer")
	}
	for _, c := range held {
		_ = c.Close()
	}
	_ = waits.SetReadDeadline(time.Now().Add(patience))
	if _, err := waits.Read(make([]byte, 1)); err != nil {
		t.Errorf("the one that waited: %v", err)
	}
}
