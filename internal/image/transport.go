// SPDX-License-Identifier: Apache-2.0

package image

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"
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
}

func newGuard(registry string, n network) *guard {
	listed := strings.Fields(strings.ReplaceAll(strings.ToLower(os.Getenv(PlainHTTPVariable)), ",", " "))
	return &guard{
		next: n.transport, stallTimeout: n.stallTimeout,
		loopback: isLoopback((&url.URL{Host: registry}).Hostname()), listed: slices.Contains(listed, registry),
	}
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
