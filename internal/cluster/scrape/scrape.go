// SPDX-License-Identifier: Apache-2.0

package scrape

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"runtime"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/common/expfmt"
)

const (
	// cacheTTL is how long a rendering is cached.
	cacheTTL = time.Second
	// maxConns bounds the connections.
	maxConns = 16
)

// Page renders metrics.
type Page struct {
	registry *prometheus.Registry
	log      *slog.Logger

	mu   sync.Mutex
	at   time.Time
	text []byte
}

// New makes a page of what the collectors have, and the number of goroutines.
func New(log *slog.Logger, collectors ...prometheus.Collector) *Page {
	p := &Page{registry: prometheus.NewRegistry(), log: log}
	p.registry.MustRegister(collectors...)
	// A leak of goroutines is the only kind that cannot be seen from outside the process.
	p.registry.MustRegister(prometheus.NewGaugeFunc(
		prometheus.GaugeOpts{Name: "go_goroutines", Help: "Number of goroutines that currently exist."},
		func() float64 { return float64(runtime.NumGoroutine()) }))
	return p
}

// Text returns a rendering that is at most a second old. The caller must not modify it.
func (p *Page) Text() []byte {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.at.IsZero() && time.Since(p.at) < cacheTTL {
		return p.text
	}
	families, err := p.registry.Gather()
	if err != nil {
		p.log.Warn("metrics are not complete", "error", err)
	}
	var b bytes.Buffer
	for _, f := range families {
		if _, err := expfmt.MetricFamilyToText(&b, f); err != nil {
			p.log.Warn("a metric is left out", "metric", f.GetName(), "error", err)
		}
	}
	p.at, p.text = time.Now(), b.Bytes()
	return p.text
}

// ServeHTTP implements http.Handler.
func (p *Page) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	// A request body is ignored.
	_ = r.Body.Close()
	w.Header().Set("Content-Type", string(expfmt.NewFormat(expfmt.TypeTextPlain)))
	_, _ = io.Copy(w, bytes.NewReader(p.Text())) // fails only if the client is gone
}

// Serve answers GET /metrics on the listener until ctx ends, and closes it. Scrapes in progress are cut
// off.
func Serve(ctx context.Context, l net.Listener, p *Page) error {
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", p)
	srv := &http.Server{
		Handler: mux, ReadHeaderTimeout: 5 * time.Second, ReadTimeout: 5 * time.Second, WriteTimeout: 30 * time.Second,
		IdleTimeout: 2 * time.Minute, MaxHeaderBytes: 8 << 10,
		ErrorLog: slog.NewLogLogger(p.log.Handler(), slog.LevelDebug),
	}
	stop := context.AfterFunc(ctx, func() { _ = srv.Close() })
	defer stop()
	if err := srv.Serve(&limitListener{Listener: l, room: make(chan struct{}, maxConns), closed: make(chan struct{})}); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// limitListener is a listener with a bound on its open connections.
type limitListener struct {
	net.Listener
	room   chan struct{}
	once   sync.Once
	closed chan struct{}
}

func (l *limitListener) Accept() (net.Conn, error) {
	select {
	case l.room <- struct{}{}:
	case <-l.closed:
		return nil, net.ErrClosed
	}
	c, err := l.Listener.Accept()
	if err != nil {
		<-l.room
		return nil, err
	}
	return &countedConn{Conn: c, room: l.room}, nil
}

func (l *limitListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return l.Listener.Close()
}

type countedConn struct {
	net.Conn
	once sync.Once
	room chan struct{}
}

func (c *countedConn) Close() error {
	c.once.Do(func() { <-c.room })
	return c.Conn.Close()
}
