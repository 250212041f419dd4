// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"
)

// model answers one kind of question, and counts how often it was paid for each.
type model struct {
	takes time.Duration
	mu    sync.Mutex
	paid  map[string]int
}

func (m *model) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	if req.Method == http.MethodGet {
		fmt.Fprintln(w, m.report())
		return
	}
	text, err := io.ReadAll(http.MaxBytesReader(w, req.Body, 1000))
	question := strings.TrimSpace(string(text))
	var n int
	if _, serr := fmt.Sscanf(question, "What is the square of %d?", &n); err != nil || serr != nil {
		http.Error(w, "I know squares only", http.StatusBadRequest)
		return
	}
	// A question is charged even if the client does not wait for the answer.
	m.mu.Lock()
	m.paid[question]++
	m.mu.Unlock()
	select {
	case <-time.After(m.takes):
		fmt.Fprint(w, n*n)
	case <-req.Context().Done():
	}
}

// report summarizes the charges.
func (m *model) report() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	twice := 0
	for _, n := range m.paid {
		twice += n - 1
	}
	return fmt.Sprintf("%d questions answered, %d answers paid again", len(m.paid), twice)
}

// serve serves until ctx ends.
func serve(ctx context.Context, address string, takes time.Duration, stdout io.Writer) error {
	l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", address)
	if err != nil {
		return err
	}
	m := &model{takes: takes, paid: map[string]int{}}
	s := &http.Server{Handler: m, ReadHeaderTimeout: time.Minute}
	defer context.AfterFunc(ctx, func() { _ = s.Close() })() // Serve says so
	fmt.Fprintf(stdout, "http://%s charges per answer; Ctrl-C stops it\n", l.Addr())
	if err := s.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	fmt.Fprintln(stdout, m.report())
	return nil
}
