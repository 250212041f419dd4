// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
	"github.com/volley-batch/volley/internal/text/sitename"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/internal/robots"
)

const (
	// crawlPart takes the place of the limit's name in a crawler's URL. It is not a valid name of a
	// limit.
	crawlPart = "CRAWL"
	// noCredentialsPart precedes the page's URL after a redirect to another site, if the request had credentials:
	// the client sees no change of host, and sends them again.
	noCredentialsPart = "-/"
	// urlHeader has the page's own URL in each response.
	urlHeader = "Volley-Url"
	// maxSpacing bounds what a site may ask for with Crawl-delay.
	maxSpacing = time.Minute
)

// libraryRE matches the default user agents of HTTP libraries, which do not identify the crawler.
var libraryRE = lazyregexp.New(`(?i)^(apache-httpclient|axios|bun|curl|deno|go-http-client|guzzlehttp|httpie|java|libcurl|libwww-perl|lwp-request|node|node-fetch|okhttp|pycurl|python|python-httpx|python-requests|python-urllib|python-urllib3|reqwest|ruby|scrapy|undici|wget)(/|$)`)

// crawler fetches pages for a task. It paces each site separately and obeys robots.txt.
type crawler struct {
	proxy     *Proxy
	requester Requester
	limit     string
	agent     string // user agent for requests that have none
	egress    *Egress
	base      string // empty: the task uses real URLs, and so keeps its cookies itself
	cookies   cookieStore
	// foreignHosts are those that only a redirect has led to, and ownHosts those that the program has named before
	// that. A foreign one may not ask for credentials: the client would answer with those of the first.
	foreignHosts, ownHosts recentHosts
	// firstPages has, for the target of a redirect that is yet to be followed, the page at which its chain began.
	firstPages recentMap[textHash]
}

func (c *crawler) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	page, bare, err := pageOf(req.URL)
	if err == nil && strings.HasPrefix(page.String(), c.base+"/") { // the task has prefixed a link that had the prefix
		page, bare, err = pageOf(page)
	}
	if err != nil {
		writeError(w, http.StatusBadRequest, err.Error())
		return
	}
	w.Header().Set(urlHeader, page.String())
	sessions, ownCookies := splitCookies(req.Header)
	hasCredentials := len(ownCookies) > 0 || req.Header.Get("Authorization") != ""
	agent := c.agentOf(req)
	r := c.routeTo(page)
	first, closePage := c.openPage(r)
	defer closePage()
	isAllowed := c.applyRules(w, req, r)
	if !isAllowed {
		return
	}
	_, basePath, _ := strings.Cut(strings.TrimPrefix(c.base, "http://"), "/")
	r.cookies.basePath, r.cookies.sessions, r.cookies.own = "/"+basePath, sessions, c.cookies.admitOwnCookies(ownCookies, page, bare)
	r.completeProxy(&httputil.ReverseProxy{
		Rewrite: func(pr *httputil.ProxyRequest) {
			pr.Out = withSignature(pr.Out, pr.In)
			signatureOf(pr.Out).forgetLocalParts(c.base)
			signatureOf(pr.Out).limitCredentials(r.cookies.own)
			pr.Out.URL, pr.Out.Host = page, ""
			h := pr.Out.Header
			h.Set("User-Agent", agent)
			if from, ok := strings.CutPrefix(h.Get("Referer"), c.base+"/"); ok { // our URL is a secret of the task
				h.Set("Referer", strings.TrimPrefix(from, noCredentialsPart))
			}
			if bare {
				h.Del("Authorization")
			}
		},
		ModifyResponse: func(resp *http.Response) error {
			resp.Header.Del(urlHeader)
			resp.Header["Set-Cookie"] = r.cookies.forClient
			c.rewriteLinks(resp, page, first, bare, hasCredentials)
			return nil
		},
	}).ServeHTTP(w, req)
}

// serveRealURL serves the page of a route for a client that knows where it is, so links and cookies stay as they are.
func (c *crawler) serveRealURL(w http.ResponseWriter, req *http.Request, r *route) {
	first, closePage := c.openPage(r)
	defer closePage()
	isAllowed := c.applyRules(w, req, r)
	if !isAllowed {
		return
	}
	r.completeProxy(&httputil.ReverseProxy{
		Rewrite: func(pr *httputil.ProxyRequest) {
			keepRequest(pr)
			pr.Out.Header.Set("User-Agent", c.agentOf(req))
		},
		ModifyResponse: func(resp *http.Response) error {
			location := resp.Header.Get("Location")
			if link, err := parseLenientURL(location); err == nil && location != "" && resp.StatusCode/100 == 3 {
				c.firstPages.put(hashPage(r.target.ResolveReference(link)), first)
			}
			return nil
		},
	}).ServeHTTP(w, req)
}

func (c *crawler) agentOf(req *http.Request) string {
	if agent := req.UserAgent(); agent != "" && !libraryRE.MatchString(agent) {
		return agent
	}
	return c.agent
}

// openPage notes that the task fetches the page of a route, and returns the page at which its redirects began.
func (c *crawler) openPage(r *route) (first textHash, closePage func()) {
	page := hashPage(r.target)
	first = cmp.Or(c.firstPages.get(page), page)
	c.firstPages.put(page, 0)
	return first, c.requester.Waits.noteOpenPage(openPage{first, r.key})
}

// applyRules gives a route the spacing that robots.txt asks for. If its page may not be fetched, it answers the request.
func (c *crawler) applyRules(w http.ResponseWriter, req *http.Request, r *route) (isAllowed bool) {
	page := r.target
	if page.Path == robotsPath {
		return true
	}
	agent := c.agentOf(req)
	rules, err := c.rulesFor(req.Context(), page, agent)
	if noRules, ok := errors.AsType[*noRulesError](err); ok {
		w.Header().Set("Retry-After", strconv.Itoa(int(math.Ceil(noRules.left.Seconds()))))
		writeError(w, http.StatusServiceUnavailable, err.Error())
		return false
	}
	if err != nil {
		r.serveError(w, req, err)
		return false
	}
	name := robots.CrawlerName(agent)
	v := rules.Check(name, page.RequestURI())
	if !v.Allowed {
		writeError(w, http.StatusForbidden, fmt.Sprintf("%s does not allow %s to fetch %s: %s", robotsOf(page), name, page.RequestURI(), v.Rule))
		return false
	}
	r.spacing = min(v.Delay, maxSpacing)
	return true
}

// pageOf extracts the page's URL from a URL of the crawler. bare reports that it has noCredentialsPart.
func pageOf(u *url.URL) (page *url.URL, bare bool, err error) {
	_, text, _ := strings.Cut(u.EscapedPath(), "/"+crawlPart+"/")
	text, bare = strings.CutPrefix(text, noCredentialsPart)
	scheme, rest, _ := strings.Cut(text, ":/")
	text = scheme + "://" + strings.TrimLeft(rest, "/") // some clients make one slash of two
	if u.RawQuery != "" {
		text += "?" + u.RawQuery
	}
	page, err = url.Parse(text)
	if err != nil || page.Scheme != "http" && page.Scheme != "https" || page.Hostname() == "" || page.User != nil {
		return nil, false, errors.New("append the URL of the page, with its scheme and without a password: $VOLLEY_CRAWL_URL/https://example.com/page")
	}
	return page, bare, nil
}

func (c *crawler) routeTo(page *url.URL) *route {
	r := &route{proxy: c.proxy, requester: c.requester, limit: c.limit, target: page, key: sitename.Of(page), transport: c.egress.crawlTransport}
	if c.base != "" {
		r.cookies = &requestCookies{store: &c.cookies, page: page}
	}
	return r
}

// rewriteLinks makes redirects, and headers that link to other pages, lead through the proxy again.
func (c *crawler) rewriteLinks(resp *http.Response, page *url.URL, first textHash, bare, hasCredentials bool) {
	if !bare && !c.foreignHosts.has(hostPort(page)) {
		c.ownHosts.add(hostPort(page))
	} else if !c.ownHosts.has(hostPort(page)) {
		resp.Header.Del("Www-Authenticate")
	}
	rewriteHeaderLinks(resp, func(u *url.URL) string {
		if resp.StatusCode/100 == 3 {
			c.firstPages.put(hashPage(u), first)
		}
		switch leaves := !keepsCredentials(page, u); {
		case u.Scheme != "http" && u.Scheme != "https":
			return ""
		case bare, leaves && (hasCredentials || resp.StatusCode/100 != 3): // a paging link may be followed much later
			return c.base + "/" + noCredentialsPart + u.String()
		case leaves, !c.ownHosts.has(hostPort(page)):
			c.foreignHosts.add(hostPort(u))
		}
		return c.base + "/" + u.String()
	})
}

// keepsCredentials reports whether those for one page may go to another: on the same host and port, or from http to https.
func keepsCredentials(from, to *url.URL) bool {
	return strings.EqualFold(from.Host, to.Host) && (from.Scheme == to.Scheme || to.Scheme == "https")
}

// rulesFor returns the rules of the page's origin. The first caller fetches them and others wait for
// it. It returns a *noRulesError if they cannot be read.
func (c *crawler) rulesFor(ctx context.Context, page *url.URL, agent string) (*robots.Rules, error) {
	o := c.egress.robots
	at := robotsOf(page)
	for {
		x, busy, rules, err := o.lookup(at)
		switch {
		case rules != nil || err != nil:
			return rules, err
		case busy != nil:
			endWait := c.requester.Waits.noteWait(&volleyv1.LimitUse{Name: c.limit, Key: sitename.Of(page)}) // the fetch needs a permit
			select {
			case <-busy:
				endWait()
				continue
			case <-ctx.Done():
				endWait()
				countIfGivenUp(ctx, c.requester, c.limit)
				return nil, ctx.Err()
			}
		}
		text, keep, err := c.fetchRules(ctx, at, agent)
		if err = o.storeResult(x, text, keep, err, ctx.Err() != nil); err != nil {
			return nil, err
		}
	}
}

// fetchRules reads a robots.txt under its site's limit, and returns how long it may be cached. With an
// error, keep is the pause that the site has asked for.
func (c *crawler) fetchRules(ctx context.Context, at, agent string) (text string, keep time.Duration, err error) {
	for range 1 + maxRobotsRedirects {
		var next string
		text, next, keep, err = c.readRulesWithRetries(ctx, at, agent)
		if err != nil || next == "" {
			return text, keep, err
		}
		at = next
	}
	return "", maxRobotsTTL, nil // as if there were none
}

// readRulesWithRetries retries more than a route does, such as a 500 or half a body: all pages of the host depend on it.
func (c *crawler) readRulesWithRetries(ctx context.Context, at, agent string) (text, next string, keep time.Duration, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, at, http.NoBody)
	if err != nil {
		return "", "", 0, err
	}
	req.Header.Set("User-Agent", agent)
	r := c.routeTo(req.URL)
	r.tries = 1
	for try := 1; ; try++ {
		text, next, keep, err = readRules(r, req)
		if err == nil || try == maxTries || !mayPassSoon(err) {
			return text, next, keep, err
		}
		if err := r.sleep(ctx, r.backoffAfter(try)); err != nil { // a pause that the site has asked for delays the next permit
			return "", "", 0, err
		}
	}
}

// mayPassSoon reports whether a request for robots.txt is worth another try. Dead hosts must not slow a crawl down.
func mayPassSoon(err error) bool {
	if e, ok := errors.AsType[*net.DNSError](err); ok && e.IsNotFound {
		return false
	}
	if e, ok := errors.AsType[net.Error](err); ok && e.Timeout() {
		return false
	}
	_, refused := errors.AsType[*RefusedError](err)
	_, wrong := errors.AsType[*requestError](err)
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	return !refused && !wrong && !untrusted && !errors.Is(err, context.Canceled)
}

func readRules(r *route, req *http.Request) (text, next string, keep time.Duration, err error) {
	ctx, cancel := context.WithCancel(req.Context())
	defer cancel()
	resp, err := r.RoundTrip(req.Clone(ctx))
	if err != nil {
		return "", "", 0, err
	}
	defer resp.Body.Close()
	defer time.AfterFunc(robotsReadTimeout, cancel).Stop()
	keep = robotsTTL(resp.Header)
	switch s := resp.StatusCode; {
	case s == http.StatusTooManyRequests || s >= 500:
		_, hold := parseRefusal(resp, time.Now())
		return "", "", hold, errors.New(resp.Status)
	case s >= 300 && s < 400:
		if link, err := parseLenientURL(resp.Header.Get("Location")); err == nil && link.String() != "" {
			if u := req.URL.ResolveReference(link); u.Scheme == "http" || u.Scheme == "https" {
				return "", u.String(), keep, nil
			}
		}
		return "", "", keep, nil
	case s >= 400:
		return "", "", keep, nil // there is none
	}
	body, err := decompress(resp.Body, resp.Header.Values("Content-Encoding"))
	if err != nil {
		return "", "", 0, err
	}
	if text, err = robots.Read(body); err != nil {
		return "", "", 0, err
	}
	return text, "", keep, nil
}
