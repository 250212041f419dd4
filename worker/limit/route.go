// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptrace"
	"net/http/httputil"
	"net/url"
	"path"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/sys/clock"
	"github.com/volley-batch/volley/internal/text"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/internal/answers"
	"github.com/volley-batch/volley/worker/internal/tokenmeter"
)

// route forwards the requests of one task to the upstream of one limit.
type route struct {
	proxy     *Proxy
	requester Requester
	limit     string
	target    *url.URL
	base      string
	http.Handler
	// Only for crawlers:
	key       string // the site, as key of the limit
	spacing   time.Duration
	transport *http.Transport // nil: that of the proxy
	tries     int             // 0: maxTries
	cookies   *requestCookies
}

// completeProxy sets the fields that all reverse proxies have in common.
func (r *route) completeProxy(h *httputil.ReverseProxy) *httputil.ReverseProxy {
	h.Transport = r
	h.FlushInterval = -1 // stream responses without buffering
	h.ErrorLog = slog.NewLogLogger(r.proxy.log.Handler(), slog.LevelDebug)
	h.BufferPool = &copyBuffers
	h.ErrorHandler = r.serveError
	return h
}

// rewrite directs a request to the upstream.
func (r *route) rewrite(pr *httputil.ProxyRequest) {
	pr.Out = withSignature(pr.Out, pr.In)
	signatureOf(pr.Out).forgetLocalParts(r.base)
	u := pr.Out.URL
	u.RawQuery = pr.In.URL.RawQuery // the reverse proxy drops parameters with a semicolon or a stray %
	_, prefix, _ := strings.Cut(strings.TrimPrefix(r.base, "http://"), "/")
	prefix = "/" + prefix
	for strings.HasPrefix(u.Path, prefix) { // twice if the client appends the path of a link to its base URL
		u.Path, u.RawPath = strings.TrimPrefix(u.Path, prefix), strings.TrimPrefix(u.RawPath, prefix)
	}
	target := *r.target
	if path, marked := strings.CutPrefix(u.Path, hostRootMark); marked {
		u.Path, u.RawPath = path, strings.TrimPrefix(u.RawPath, hostRootMark)
		target.Path, target.RawPath = "", ""
	}
	bare := u.Path == ""
	pr.SetURL(&target)
	if bare { // no slash is added to an upstream that is a document
		u.Path, u.RawPath = target.Path, target.RawPath
	}
}

// hostRootMark follows the base URL if the path begins at the upstream's host, not at the upstream's own path.
const hostRootMark = "_"

// rewriteLinks makes redirects and links to other pages of the upstream's host lead through the proxy again, and so
// stay under the limit.
func (r *route) rewriteLinks(resp *http.Response) error {
	rewriteHeaderLinks(resp, r.proxiedURL)
	rewriteBodyLinks(resp, r.proxiedURL)
	return nil
}

// proxiedURL is a linkRewriter.
func (r *route) proxiedURL(u *url.URL) string {
	if u.Scheme == "http" { // a server behind a TLS gateway may not know its scheme
		u.Scheme = r.target.Scheme
	}
	if u.Scheme != r.target.Scheme || !strings.EqualFold(hostPort(u), hostPort(r.target)) {
		return "" // it leaves the upstream, and so the limit
	}
	rest, ok := strings.CutPrefix(u.RequestURI(), strings.TrimSuffix(r.target.EscapedPath(), "/"))
	if !ok || rest != "" && rest[0] != '/' && rest[0] != '?' {
		rest = hostRootMark + u.RequestURI()
	}
	return r.base + rest
}

// serveError responds to a request that got no response from the upstream.
func (r *route) serveError(w http.ResponseWriter, req *http.Request, err error) {
	status := http.StatusBadGateway
	if e, ok := errors.AsType[*RefusedError](err); ok {
		status = http.StatusForbidden // clients would retry most other statuses
		if e.BadRequest {
			status = http.StatusBadRequest
		}
	} else if _, ok := errors.AsType[*requestError](err); ok {
		status = http.StatusBadRequest
	} else if req.Context().Err() == nil {
		level := slog.LevelWarn
		if r.key != "" {
			level = slog.LevelDebug // of many sites some are always down
		}
		r.proxy.log.Log(req.Context(), level, "proxied request failed", "limit", r.limit, "upstream", r.target.Host, "error", err)
	}
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		err = fmt.Errorf("%w; a job with `proxy` can name a private authority in SSL_CERT_FILE, in a file that its tasks may read", err)
	}
	writeError(w, status, err.Error())
}

// RoundTrip gives a request of the task an answer that was bought before, or else sends it. It may change req, which
// is the reverse proxy's own copy.
func (r *route) RoundTrip(req *http.Request) (*http.Response, error) {
	b, err := readBody(req)
	if err != nil {
		return nil, err
	}
	keeping := r.requester.settingsOf(r.limit).GetKeepAnswers()
	kind := classifyRequest(req, b, keeping)
	request := answers.Request{
		Job: r.requester.Job, Limit: r.limit, Kind: kind, Keeping: keeping, Body: b.buffered, Decompress: decompressBytes, DigestURL: digestURL,
		AddToBill: func(delta *volleyv1.Bill) { r.requester.addToBill(r.limit, delta) },
		Digest: func(body []byte) answers.Digest {
			asSent := *req
			if r.cookies != nil {
				r.cookies.setCookieHeader(&asSent)
			}
			return digestRequest(&asSent, body, kind)
		},
	}
	if kind == answers.ModelCall || kind == answers.NamedPath {
		req.Header.Set("Accept-Encoding", "identity") // only the body shows whether it is whole and a success
	}
	return r.requester.Answers.RoundTrip(req, request, func(req *http.Request, call *answers.Call) (*http.Response, error) {
		return r.sendWithRetries(req, b, call)
	})
}

// sendWithRetries sends a request, with a new permit for each try, until it is served or runs out of tries; then the
// task gets the last response. If a signature does not hold for a further try, the task gets the outcome of the first,
// upon which its client signs anew.
func (r *route) sendWithRetries(req *http.Request, b *requestBody, call *answers.Call) (*http.Response, error) {
	cost, err := r.costOf(req, b)
	if err != nil {
		return nil, err
	}
	req.Header.Del(costHeader)
	if cost.expectsUsage() {
		req.Header.Set("Accept-Encoding", "identity") // the actual cost is read from the response
	}
	var first *signedTry
	for try := 1; ; try++ {
		resp, err := r.sendOnce(req, b, cost, call)
		lacksCredit := r.billLackOfCredit(resp, cost)
		if lacksCredit && r.requester.StopsWithoutCredit {
			if err = r.awaitStop(req.Context(), resp, call); err != nil || !b.canResend() {
				return nil, cmp.Or(err, errNoCredit)
			}
			try--
			continue
		}
		again, pause := r.reportResponse(req, resp, err)
		if !again && first != nil && rejectsSignature(resp) {
			discardBody(resp.Body)
			return first.resp, first.err
		}
		if !again || !b.canResend() || try == cmp.Or(r.tries, maxTries) || req.Context().Err() != nil {
			return resp, err
		}
		if first == nil && signatureOf(req) != nil {
			first = &signedTry{resp: detachResponse(resp), err: err}
		} else if resp != nil {
			discardBody(resp.Body)
		}
		call.EndTry()
		if pause > 0 {
			pause = min(pause, holdPropagation) // after that the limit itself delays the next permit, until the hold ends or is lifted
		} else {
			pause = r.backoffAfter(try)
		}
		if err := r.sleep(req.Context(), pause); err != nil {
			return nil, err
		}
	}
}

// billLackOfCredit reports whether a response, which may be nil, says that the account has no credit, and bills that.
func (r *route) billLackOfCredit(resp *http.Response, cost *requestCost) bool {
	isOfAPI := resp != nil && r.limit != "" && r.key == ""
	if !isOfAPI || !saysNoCredit(resp, cost.request.MayAskModel || cost.hasPrices()) {
		return false
	}
	r.requester.addToBill(r.limit, &volleyv1.Bill{NoCredit: 1})
	return true
}

var errNoCredit = errors.New("the server says that the account has no credit")

// awaitStop keeps a refusal from the program, whose record would fail, while the coordinator stops the job.
func (r *route) awaitStop(ctx context.Context, refusal *http.Response, call *answers.Call) error {
	discardBody(refusal.Body)
	call.EndTry()
	return r.sleep(ctx, creditRetryPause)
}

// backoffAfter returns the pause after a try, counted from 1, if the upstream has named none.
func (r *route) backoffAfter(try int) time.Duration {
	return clock.CenteredJitter(clock.NthPause(try-1, r.proxy.retryBackoff, clock.NoLimit))
}

// reportResponse signals throttling to the limit, and returns whether the request may be retried and
// after what pause; 0: the default backoff. The limit pauses all other requests too, except those whose
// permits were already granted.
func (r *route) reportResponse(req *http.Request, resp *http.Response, err error) (again bool, pause time.Duration) {
	if err != nil {
		_, refused := errors.AsType[*RefusedError](err)
		_, wrong := errors.AsType[*requestError](err)
		return !refused && !wrong && isIdempotent(req), 0
	}
	if r.pausesPerCredential() {
		r.proxy.resources.learn(req, resp)
	}
	if refused, hold := parseRefusal(resp, time.Now()); refused {
		scope := r.scopeOf(req)
		if scope != nil {
			scope.Resource = refusedResourceOf(resp)
		}
		r.requester.sendSignal(r.limit, Signal{Refused: true, Reason: describeRefusal(resp), Hold: hold, Key: r.key, Scope: scope})
		return shouldRetry(resp.Header) != "false", hold // it was not served
	}
	if should := shouldRetry(resp.Header); should != "" {
		return should == "true" && resp.StatusCode >= http.StatusBadRequest, 0
	}
	switch resp.StatusCode {
	case http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return isIdempotent(req), 0
	}
	return false, 0
}

func (r *route) pausesPerCredential() bool {
	return r.requester.settingsOf(r.limit).GetPausePerCredential()
}

// scopeOf returns Request.Scope.
func (r *route) scopeOf(req *http.Request) *volleyv1.PauseScope {
	if !r.pausesPerCredential() {
		return nil
	}
	return r.proxy.resources.guessScope(req)
}

// isIdempotent reports whether a request that may have been served can be sent again.
func isIdempotent(req *http.Request) bool {
	switch req.Method {
	case http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodPut, http.MethodDelete, http.MethodTrace:
		return true
	}
	return req.Header.Get("Idempotency-Key") != ""
}

// sendOnce makes one try. The permit is taken before a connection, so that none is tied up while waiting,
// and used right before the request is written.
func (r *route) sendOnce(req *http.Request, b *requestBody, cost *requestCost, call *answers.Call) (*http.Response, error) {
	if err := r.sleepJitter(req.Context()); err != nil {
		return nil, err
	}
	c := &upstreamCall{route: r, cost: cost, request: Request{Scope: r.scopeOf(req), Named: cost.named, Guessed: cost.guessed, Risk: cost.risk, Limits: []*volleyv1.LimitUse{
		{Name: r.limit, Costs: cost.costs, Key: r.key, SpacingMs: r.spacing.Milliseconds()},
	}}}
	c.tries = call
	c.ctx, c.cancel = context.WithCancelCause(req.Context())
	var err error
	c.permit, err = c.awaitTurn()
	if err != nil {
		c.cancel(nil)
		return nil, err
	}
	out := req.WithContext(httptrace.WithClientTrace(c.ctx, &httptrace.ClientTrace{GotConn: c.gotConn}))
	b.attachTo(out)
	if r.cookies != nil {
		r.cookies.setCookieHeader(out)
	}
	if !isIdempotent(req) {
		r.requester.Waits.noteWrite()
	}
	resp, err := signedTransport{cmp.Or(r.transport, r.proxy.transport)}.RoundTrip(out)
	if err != nil {
		if cause := context.Cause(c.ctx); c.err == nil && errors.Is(cause, errSlotLost) {
			c.err = cause
		}
		c.billIfCutOff()
		c.end()
		return nil, cmp.Or(c.err, err)
	}
	if p, ok := c.permit.(latencyPermit); ok && p.WantsLatency() {
		r.requester.sendSignal(r.limit, Signal{Took: time.Since(c.begun), Failed: resp.StatusCode/100 != 2, Key: r.key})
	}
	if r.cookies != nil {
		r.cookies.takeCookies(resp.Header)
	}
	c.wrapResponseBody(resp)
	return resp, nil
}

// maxTries is how often a request is sent.
const maxTries = 5

// costOf returns the cost that a request states in costHeader, and estimates the rest from its body.
func (r *route) costOf(req *http.Request, b *requestBody) (*requestCost, error) {
	stated, err := parseCostHeader(req.Header.Get(costHeader))
	if err != nil {
		return nil, err
	}
	c := &requestCost{
		costs: stated, named: len(stated) > 0, settings: r.requester.settingsOf(r.limit), sizeKey: fmt.Sprint(r.requester.Job, " ", r.limit, " ", path.Base(req.URL.Path)),
		hasBody: !b.none, isLookup: r.limit == "" || tokenmeter.IsLookup(req.Method, req.URL.Path),
	}
	if c.hasBody && !c.isLookup {
		// Its Content-Type does not matter: curl -d says that it is a form.
		c.estimateTokens(tokenmeter.ParseRequest(req.URL.Path, b.buffered), &r.proxy.answerSizes)
		if req.Method == http.MethodPost && !tokenmeter.IsFreePost(req.URL.Path) {
			c.paidEndpoint = text.Clip(path.Base(req.URL.Path), maxEndpointBytes)
		}
	}
	c.addDerivedCosts()
	return c, nil
}

// sleepJitter waits up to a tenth of the spacing, so that requests do not come at exact intervals. It
// is called before the permit is taken, which would expire meanwhile.
func (r *route) sleepJitter(ctx context.Context) error {
	if r.spacing < 10 {
		return nil
	}
	return r.sleep(ctx, r.proxy.jitter(r.spacing/10))
}

// sleep delays a request. Like the wait for its permit, that is not the task's time.
func (r *route) sleep(ctx context.Context, d time.Duration) error {
	defer r.requester.Waits.noteWait(&volleyv1.LimitUse{Name: r.limit, Key: r.key})()
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		countIfGivenUp(ctx, r.requester, r.limit)
		return ctx.Err()
	}
}

// serveConnect answers a CONNECT with a tunnel.
func (r *route) serveConnect(w http.ResponseWriter, req *http.Request, dial dialFunc) {
	if err := r.tunnel(req.Context(), dial, req.Host, func() (*bufferedConn, error) { return acceptTunnel(w) }); err != nil {
		r.serveError(w, req, err)
	}
}

// tunnel connects a host to the client that accept returns, and holds a permit until the connection ends.
func (r *route) tunnel(ctx context.Context, dial dialFunc, host string, accept func() (*bufferedConn, error)) error {
	c := &upstreamCall{route: r, request: Request{Limits: []*volleyv1.LimitUse{{Name: r.limit, Key: r.key}}}}
	c.ctx, c.cancel = context.WithCancelCause(ctx)
	permit, err := c.takePermit()
	if err != nil {
		c.cancel(nil)
		return err
	}
	c.permit = permit
	defer c.end()
	up, err := dial(c.ctx, "tcp", host)
	if err != nil {
		return err
	}
	defer func() { _ = up.Close() }()
	if err := c.usePermit(); err != nil {
		return err
	}
	down, err := accept()
	if err != nil {
		return err
	}
	defer func() { _ = down.Close() }()
	r.requester.addToBill(r.limit, &volleyv1.Bill{Tunnels: 1})
	splice(c.ctx, up, down)
	return nil
}
