// SPDX-License-Identifier: Apache-2.0

package coordinator

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"runtime/debug"
	"sync"
	"time"

	"golang.org/x/net/netutil"
	"google.golang.org/grpc"

	"github.com/volley-batch/volley/coordinator/awsbatch"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// ErrMetrics is wrapped by the error of Open if it cannot listen on Config.HTTP.
var ErrMetrics = errors.New("listen for HTTP")

// Limits of the HTTP server. They bound what callers without a key can tie up.
const (
	maxHTTPConns   = 1024
	maxHTTPHeaders = 32 << 10
	httpReadTime   = 30 * time.Second
	// httpIdleTime is above the minute after which SDKs drop a connection, so that none is closed as it is reused.
	httpIdleTime = 75 * time.Second
)

// httpServer serves the metrics and the AWS Batch endpoint at one address.
type httpServer struct {
	listener net.Listener
	cert     *certificateFiles // nil: plain HTTP
	log      *slog.Logger
	// url is where clients reach it.
	url string
}

// listenHTTP opens the port. advertise is the host:port at which others reach this coordinator, or empty.
func listenHTTP(ctx context.Context, c *Config, advertise string) (*httpServer, error) {
	h := &httpServer{log: c.Logger}
	if c.HTTPCert != "" || c.HTTPKey != "" {
		h.cert = &certificateFiles{certPath: c.HTTPCert, keyPath: c.HTTPKey, log: c.Logger}
		if _, err := h.cert.getCertificate(nil); err != nil {
			return nil, err
		}
	}
	var lc net.ListenConfig
	l, err := lc.Listen(ctx, "tcp", c.HTTP)
	if err != nil {
		return nil, fmt.Errorf("%w on %s: %w", ErrMetrics, c.HTTP, rootCause(err))
	}
	h.listener = l
	host, _, _ := net.SplitHostPort(c.HTTP) // it was listened on
	_, port, _ := net.SplitHostPort(l.Addr().String())
	if isAnyHost(host) {
		if host, _, _ = net.SplitHostPort(advertise); isAnyHost(host) {
			host = "127.0.0.1"
		}
	}
	h.url = "http://" + net.JoinHostPort(host, port)
	if h.cert != nil {
		h.url = "https://" + net.JoinHostPort(h.cert.certifiedHost(host), port)
	}
	return h, nil
}

func isAnyHost(host string) bool { return host == "" || net.ParseIP(host).IsUnspecified() }

// serve answers requests until ctx ends, and closes the listener.
func (h *httpServer) serve(ctx context.Context, metrics, aws http.Handler) {
	h.log.Info("serving metrics and AWS Batch", "address", h.listener.Addr().String())
	pages := http.NewServeMux()
	pages.Handle("GET /metrics", metrics)
	srv := &http.Server{
		// Not one ServeMux for both: it would redirect paths that it finds unclean, and those are signed.
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			defer h.logPanic(r)
			if r.URL.Path == "/metrics" {
				pages.ServeHTTP(w, r)
			} else {
				aws.ServeHTTP(w, r)
			}
		}),
		ReadHeaderTimeout: connectTime, ReadTimeout: httpReadTime, WriteTimeout: httpReadTime + awsbatch.CallTimeout,
		IdleTimeout: httpIdleTime, MaxHeaderBytes: maxHTTPHeaders, ErrorLog: slog.NewLogLogger(h.log.Handler(), slog.LevelDebug),
	}
	l := netutil.LimitListener(h.listener, maxHTTPConns)
	if h.cert != nil {
		l = tls.NewListener(l, &tls.Config{GetCertificate: h.cert.getCertificate, MinVersion: tls.VersionTLS12})
	}
	var serving sync.WaitGroup
	serving.Go(func() {
		if err := srv.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			h.log.Warn("HTTP server failed", "error", err)
		}
	})
	<-ctx.Done()
	flush, cancel := context.WithTimeout(context.WithoutCancel(ctx), flushTime)
	defer cancel()
	if srv.Shutdown(flush) != nil {
		_ = srv.Close() // Shutdown has closed the listener
	}
	serving.Wait()
}

// logPanic reports a defect in a handler, which net/http would log among the faults of clients, and drops the
// connection.
func (h *httpServer) logPanic(r *http.Request) {
	if cause := recover(); cause != nil {
		h.log.Error("an HTTP request has failed with a panic", "path", r.URL.Path, "panic", cause, "stack", string(debug.Stack()))
		panic(http.ErrAbortHandler)
	}
}

// addURL is an interceptor that puts this server's URL into the AWS settings, whichever coordinator has answered.
func (h *httpServer) addURL(ctx context.Context, req any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
	resp, err := next(ctx, req)
	if r, ok := resp.(*volleyv1.GetAwsSettingsResponse); ok && r != nil {
		r.Url = h.url
	}
	return resp, err
}
