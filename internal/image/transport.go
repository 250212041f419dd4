// SPDX-License-Identifier: Apache-2.0

package image

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/volley-batch/volley/internal/text/retryafter"
)

// PlainHTTPVariable names the environment variable that lists registries without
// TLS: HOST[:PORT], separated by commas.
const PlainHTTPVariable = "VOLLEY_PLAIN_HTTP_REGISTRIES"

var errRefusedAddress = errors.New("refused")

// plainError marks the failure of a request without TLS, where both schemes were tried.
type plainError struct{ error }

func (e plainError) Unwrap() error { return e.error }

// guard makes the requests for one registry, also those for its tokens and
// redirects. It refuses addresses that the user has not agreed to, and ends
// requests that stall.
type guard struct {
	next         http.RoundTripper
	stallTimeout time.Duration
	// The registry is on this machine, or listed in PlainHTTPVariable.
	loopback, listed bool
	// pausedUntil is the end of the last Retry-After, in Unix milliseconds. The errors of go-containerregistry have no headers.
	pausedUntil atomic.Int64
}

func newGuard(registry string, n network) *guard {
	return &guard{
		next: trustAuthorities(n.transport, registry), stallTimeout: n.stallTimeout,
		loopback: isLoopback((&url.URL{Host: registry}).Hostname()), listed: isListed(PlainHTTPVariable, registry),
	}
}

// trustAuthorities returns a transport that also trusts the certificate authorities that podman and Docker have for a
// registry (containers-certs.d(5), podman 4.3; docs.docker.com/engine/security/certificates, 2026).
func trustAuthorities(next http.RoundTripper, registry string) http.RoundTripper {
	var authorities []byte
	for _, top := range []string{
		userPath("XDG_CONFIG_HOME", ".config", "containers"), userPath("XDG_CONFIG_HOME", ".config", "docker"),
		userPath("DOCKER_CONFIG", ".docker", ""), "/etc/containers", "/etc/docker",
	} {
		if top == "" {
			continue
		}
		// What cannot be read shows as a certificate that is not trusted.
		dir := filepath.Join(top, "certs.d", registry)
		files, _ := os.ReadDir(dir)
		for _, file := range files {
			if filepath.Ext(file.Name()) == ".crt" {
				text, _ := os.ReadFile(filepath.Join(dir, file.Name()))
				authorities = append(append(authorities, text...), '\n')
			}
		}
	}
	t, ok := next.(*http.Transport)
	if !ok || len(authorities) == 0 {
		return next
	}
	pool, err := x509.SystemCertPool()
	if err != nil {
		pool = x509.NewCertPool()
	}
	pool.AppendCertsFromPEM(authorities)
	t = t.Clone()
	t.TLSClientConfig = &tls.Config{RootCAs: pool}
	return t
}

func (g *guard) RoundTrip(req *http.Request) (*http.Response, error) {
	host := req.URL.Hostname()
	if addr, err := netip.ParseAddr(host); err == nil && addr.IsLinkLocalUnicast() {
		// Clouds hand out the machine's credentials there.
		return nil, fmt.Errorf("%w: %s is a link-local address", errRefusedAddress, host)
	}
	if plainAllowed := g.listed || g.loopback && isLoopback(host); req.URL.Scheme != "https" && !plainAllowed {
		if req.URL.Path == "/v2/" {
			// go-containerregistry 0.22.1 tries both schemes for a private address. What counts is how HTTPS fails.
			return nil, errors.ErrUnsupported
		}
		return nil, fmt.Errorf("%w: plain HTTP is used only for the registries in %s", errRefusedAddress, PlainHTTPVariable)
	}
	ctx, cancel := context.WithCancelCause(req.Context())
	w := newWatchdog(ctx, cancel, g.stallTimeout)
	resp, err := g.next.RoundTrip(req.WithContext(ctx))
	if err = w.rest(err); err != nil {
		cancel(nil)
		if req.URL.Scheme == "http" {
			err = plainError{err}
		}
		return nil, err
	}
	if pause := retryafter.Parse(resp.Header, time.Now(), 24*time.Hour); pause > 0 && resp.StatusCode >= http.StatusBadRequest {
		g.pausedUntil.Store(time.Now().Add(pause).UnixMilli())
	}
	w.body, resp.Body = resp.Body, w
	return resp, nil
}

// WatchStall returns a reader that fails when one Read of body takes longer than
// timeout. For that, and at Close, it calls cancel, which must end ctx and such a Read.
func WatchStall(ctx context.Context, cancel context.CancelCauseFunc, body io.ReadCloser, timeout time.Duration) io.ReadCloser {
	w := newWatchdog(ctx, cancel, timeout)
	w.timer.Stop()
	w.body = body
	return w
}

// watchdog cancels a transfer that stalls. The time between two reads is the
// reader's own, and does not count.
type watchdog struct {
	ctx     context.Context
	cancel  context.CancelCauseFunc
	timeout time.Duration
	timer   *time.Timer
	body    io.ReadCloser
}

// newWatchdog starts the timer.
func newWatchdog(ctx context.Context, cancel context.CancelCauseFunc, timeout time.Duration) *watchdog {
	timer := time.AfterFunc(timeout, func() { cancel(fmt.Errorf("nothing was received for %v", timeout)) })
	return &watchdog{ctx: ctx, cancel: cancel, timeout: timeout, timer: timer}
}

// rest stops the timer, and puts the cause in place of an error that cancelling has brought about.
func (w *watchdog) rest(err error) error {
	w.timer.Stop()
	if err != nil && w.ctx.Err() != nil {
		return context.Cause(w.ctx)
	}
	return err
}

func (w *watchdog) Read(p []byte) (int, error) {
	w.timer.Reset(w.timeout)
	n, err := w.body.Read(p)
	return n, w.rest(err)
}

func (w *watchdog) Close() error {
	defer w.cancel(nil)
	return w.body.Close()
}
