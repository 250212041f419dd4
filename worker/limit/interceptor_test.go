// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/net/http/httpproxy"

	"github.com/volley-batch/volley/internal/testing/waittest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// incidentTaker counts what goes wrong at the proxy.
type incidentTaker struct {
	fakeTaker
	tunnels, gaveUp, distrusted atomic.Uint64
}

func (f *incidentTaker) AddToBill(_ uint64, _ string, b *volleyv1.Bill) {
	f.tunnels.Add(b.GetTunnels())
	f.gaveUp.Add(b.GetGaveUp())
	f.distrusted.Add(b.GetDistrusted())
}

// interceptedTask is a task whose proxy finds every host under .test at two local servers, on ports 80 and 443.
type interceptedTask struct {
	t         *testing.T
	proxy     *Proxy
	taker     incidentTaker
	in        Interception
	ofServers *Authority
	url       *url.URL
}

func newInterceptedTask(t *testing.T, limits map[string]string) *interceptedTask {
	x := &interceptedTask{t: t, proxy: NewProxy(slog.New(slog.DiscardHandler), nil), ofServers: newTestAuthority(t)}
	plain := serve(t, false, describeRequest)
	secure := httptest.NewUnstartedServer(plain.Config.Handler)
	secure.TLS = &tls.Config{GetCertificate: func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
		certificate, err := x.ofServers.issueCertificate(hello.ServerName)
		return &certificate, err
	}}
	secure.StartTLS()
	t.Cleanup(secure.Close)
	x.proxy.dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
		if _, port, isNamed := strings.Cut(addr, ".test:"); isNamed {
			addr = map[string]*httptest.Server{"80": plain, "443": secure}[port].Listener.Addr().String()
		}
		return new(net.Dialer).DialContext(ctx, network, addr)
	}
	x.proxy.transport.DialContext = x.proxy.dial
	x.proxy.crawlTransport.DialContext = x.proxy.dial
	x.proxy.retryBackoff = time.Microsecond
	x.in = Interception{Limits: limits, Agent: "crawler", Authority: newTestAuthority(t), Egress: NewEgress(x.proxy, x.ofServers.CertificatePEM(), httpproxy.Config{})}
	t.Cleanup(func() { _ = x.proxy.Close() })
	return x
}

func newTestAuthority(t *testing.T) *Authority {
	a, err := NewAuthority()
	if err != nil {
		t.Fatal(err)
	}
	return a
}

func describeRequest(w http.ResponseWriter, req *http.Request) {
	if req.URL.Path == robotsPath {
		fmt.Fprint(w, "User-agent: *\nDisallow: /private\n")
		return
	}
	w.Header().Set("Link", `</next>; rel="next"`)
	w.Header().Set("Set-Cookie", "a=b")
	fmt.Fprintf(w, "%s%s [%s%s] %s", req.Host, req.URL, req.Header.Get("Proxy-Authorization"), req.Header.Get("Cookie"), req.UserAgent())
}

// open returns a client of the task that trusts some authorities.
func (x *interceptedTask) open(trusted ...*Authority) *http.Client {
	forward, _, err := x.proxy.OpenWith(Requester{Taker: &x.taker, Waits: &Waits{}}, nil, &x.in)
	if err == nil {
		x.url, err = url.Parse(forward)
	}
	if err != nil {
		x.t.Fatal(err)
	}
	roots := x509.NewCertPool()
	for _, a := range trusted {
		roots.AppendCertsFromPEM(a.CertificatePEM())
	}
	c := &http.Client{Timeout: patience, Transport: &http.Transport{Proxy: http.ProxyURL(x.url), TLSClientConfig: &tls.Config{RootCAs: roots}}}
	x.t.Cleanup(c.CloseIdleConnections)
	return c
}

// expect fetches a page, and wants a text in the answer and so many more permits used.
func (x *interceptedTask) expect(c *http.Client, page, want string, permits int) *http.Response {
	x.t.Helper()
	_, before, _ := x.taker.counts()
	resp, text := fetch(x.t, c, http.MethodGet, page, "")
	if _, used, _ := x.taker.counts(); !strings.Contains(text, want) || used-before != permits {
		x.t.Errorf("%s: %s %q for %d permits, want %q for %d", page, resp.Status, text, used-before, want, permits)
	}
	return resp
}

func TestInterceptNamedHosts(t *testing.T) {
	t.Parallel()
	x := newInterceptedTask(t, map[string]string{"api.test": "api"})
	c := x.open(x.in.Authority)
	x.expect(c, "https://api.test/a%2Fb?c=1;2", "api.test/a%2Fb?c=1;2 [] Go-http", 1)
	x.expect(c, "https://api.test/private", "api.test/private []", 1)
	x.expect(c, "http://api.test/", "api.test/ []", 1)
	onlyHTTP2 := x.open(x.in.Authority)
	protocols := new(http.Protocols)
	protocols.SetHTTP2(true)
	onlyHTTP2.Transport.(*http.Transport).Protocols = protocols
	x.expect(onlyHTTP2, "https://api.test/", "Go-http-client/2", 1)

	ofOtherJob := x.open(x.ofServers, newTestAuthority(t))
	x.expect(ofOtherJob, "https://other.test/", "other.test/ []", 0)
	x.expect(ofOtherJob, "http://other.test/?c=1;2", "other.test/?c=1;2 []", 0)
	if resp, err := ofOtherJob.Get("https://api.test/"); err == nil {
		resp.Body.Close()
		t.Fatal("another authority is trusted")
	}
	waittest.Until(t, "the distrust in the bill", func() bool { return x.taker.distrusted.Load() == 1 })
	if n := x.taker.tunnels.Load(); n != 0 {
		t.Errorf("%d tunnels are said to have escaped", n)
	}
}

func TestInterceptVerifiesServer(t *testing.T) {
	t.Parallel()
	x := newInterceptedTask(t, map[string]string{"api.test": "api"})
	x.expect(x.open(x.in.Authority), "https://api.test/", "api.test/", 1)
	x.in.Egress = NewEgress(x.proxy, nil, httpproxy.Config{})
	x.expect(x.open(x.in.Authority), "https://api.test/", "private authority in SSL_CERT_FILE", 0)
}

func TestInterceptCrawl(t *testing.T) {
	t.Parallel()
	x := newInterceptedTask(t, map[string]string{"api.test": "api", "*": "web"})
	c := x.open(x.in.Authority)
	header := x.expect(c, "https://site.test/", "site.test/ [] crawler", 2).Header
	if header.Get("Link") != `</next>; rel="next"` || header.Get("Set-Cookie") != "a=b" {
		t.Errorf("changed headers: %v", header)
	}
	x.expect(c, "https://site.test/next", "site.test/next [] crawler", 1)
	x.expect(c, "https://site.test/private", "does not allow crawler", 0)
	x.expect(c, "https://api.test/private", "api.test/private", 1)
}

func TestInterceptUsesOwnProxy(t *testing.T) {
	t.Parallel()
	next := newInterceptedTask(t, map[string]string{"api.test": "seen", "other.test": "seen", "direct.test": "seen"})
	next.open()
	x := newInterceptedTask(t, map[string]string{"api.test": "api"})
	x.in.Egress = NewEgress(x.proxy, next.in.Authority.CertificatePEM(), httpproxy.Config{HTTPProxy: next.url.String(), HTTPSProxy: next.url.String(), NoProxy: "direct.test"})
	c := x.open(x.in.Authority, next.in.Authority, x.ofServers)
	next.expect(c, "https://api.test/", "api.test/ []", 1)
	next.expect(c, "https://other.test/", "other.test/ []", 1)
	next.expect(c, "http://other.test/", "other.test/ []", 1)
	next.expect(c, "https://direct.test/", "direct.test/ []", 0)
}

func TestInterceptKeepsForbiddenAddresses(t *testing.T) {
	t.Parallel()
	closed := serve(t, true, describeRequest)
	x := newInterceptedTask(t, map[string]string{"127.0.0.1": "api"})
	x.proxy = NewProxy(x.proxy.log, func(netip.AddrPort) bool { return true })
	x.in.Egress = NewEgress(x.proxy, x.ofServers.CertificatePEM(), httpproxy.Config{})
	x.expect(x.open(x.in.Authority), closed.URL, "tasks may not connect", 0)
}

func TestInterceptTunnelWithoutTLS(t *testing.T) {
	t.Parallel()
	for method, wantTunnels := range map[string]uint64{"GET": 0, "UNKNOWN": 1} {
		x := newInterceptedTask(t, map[string]string{"api.test": "api"})
		x.open()
		conn, err := NewEgress(x.proxy, nil, httpproxy.Config{HTTPSProxy: x.url.String()}).dialTunnel(t.Context(), "tcp", "api.test:80")
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprint(conn, method, " /a HTTP/1.1\r\nHost: api.test\r\nConnection: close\r\n\r\n")
		text, err := io.ReadAll(conn)
		conn.Close()
		if _, used, _ := x.taker.counts(); !strings.Contains(string(text), "api.test/a") || used != 1 || x.taker.tunnels.Load() != wantTunnels {
			t.Errorf("%s: %q, %v, %d permits, %d tunnels", method, text, err, used, x.taker.tunnels.Load())
		}
	}
}

type stoppedTask struct{}

func (stoppedTask) IsStopped() bool { return true }

func TestGivingUpIsCounted(t *testing.T) {
	t.Parallel()
	x := newInterceptedTask(t, map[string]string{"api.test": "api"})
	x.taker.gate = make(chan struct{})
	x.taker.asked = make(chan Request)
	ctx, giveUp := context.WithCancel(t.Context())
	go func() {
		<-x.taker.asked
		giveUp()
	}()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://api.test/", strings.NewReader("{}"))
	if err != nil {
		t.Fatal(err)
	}
	if resp, err := x.open(x.in.Authority).Do(req); err == nil {
		resp.Body.Close()
		t.Fatal("it was answered without a permit")
	}
	waittest.Until(t, "the request in the bill", func() bool { return x.taker.gaveUp.Load() == 1 })
	countIfGivenUp(ctx, Requester{Taker: &x.taker, Waits: &Waits{task: stoppedTask{}}}, "api")
	if x.taker.gaveUp.Load() != 1 {
		t.Error("the request of a stopped task was counted")
	}
}
