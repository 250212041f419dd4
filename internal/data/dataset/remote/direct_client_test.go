// SPDX-License-Identifier: Apache-2.0

package remote

import (
	"context"
	"crypto/x509"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"
	"time"

	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
)

// directClientOf returns a client for the server that trusts these certificates.
func directClientOf(t *testing.T, server *httptest.Server, trusted ...*x509.Certificate) *directClient {
	t.Helper()
	t.Cleanup(server.Close)
	sdk := awshttp.NewBuildableClient().WithTransportOptions(func(t *http.Transport) {
		t.TLSClientConfig.RootCAs = x509.NewCertPool()
		for _, c := range trusted {
			t.TLSClientConfig.RootCAs.AddCert(c)
		}
	})
	return clientLike(sdk, httptest.NewRequest(http.MethodGet, server.URL, nil)).(*directClient)
}

func sendGet(ctx context.Context, c *directClient, address string) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, err
	}
	return c.Do(request)
}

func TestConnectionIsReused(t *testing.T) {
	t.Parallel()
	for _, start := range []func(*httptest.Server){(*httptest.Server).Start, (*httptest.Server).StartTLS} {
		server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/last" {
				w.Header().Set("Connection", "close")
			}
			_, _ = io.WriteString(w, r.RemoteAddr)
		}))
		start(server)
		var trusted []*x509.Certificate
		if server.TLS != nil {
			trusted = append(trusted, server.Certificate())
		}
		c, before := directClientOf(t, server, trusted...), ""
		wantSame := func(after, path string, want bool) {
			t.Helper()
			answer, err := sendGet(t.Context(), c, server.URL+path)
			if err != nil {
				t.Fatalf("%s after %s: %v", server.URL, after, err)
			}
			defer answer.Body.Close()
			from, err := io.ReadAll(answer.Body)
			if err != nil || (string(from) == before) != want {
				t.Errorf("%s after %s: from %s and then %s, %v", server.URL, after, before, from, err)
			}
			before = string(from)
		}
		wantSame("nothing", "/", false)
		wantSame("a whole answer", "/last", true)
		wantSame("the server's last answer", "/", false)
		server.CloseClientConnections()
		wantSame("a silent close", "/", false)
		answer, err := sendGet(t.Context(), c, server.URL)
		if err != nil {
			t.Fatal(err)
		}
		answer.Body.Close()
		wantSame("an unread answer", "/", false)
		c.idle[0].idleSince = time.Now().Add(-maxIdle)
		c.closeExpired()
		wantSame("a long time", "/", false)
	}
}

func TestUnknownCertificateIsRefused(t *testing.T) {
	t.Parallel()
	server := httptest.NewTLSServer(http.HandlerFunc(serveDigits))
	answer, err := sendGet(t.Context(), directClientOf(t, server), server.URL)
	if wantError(t, err, "certificate"); err == nil {
		answer.Body.Close()
	}
}

func TestContextEndsADirectRequest(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	}))
	c := directClientOf(t, server)
	answer, err := sendGet(ctx, c, server.URL)
	if err != nil {
		t.Fatal(err)
	}
	cancel()
	_, err = io.ReadAll(answer.Body)
	if answer.Body.Close(); err == nil || len(c.idle) > 0 {
		t.Errorf("got %v, and %d connections are kept", err, len(c.idle))
	}
}

func TestProxyIsLeftToTheSDK(t *testing.T) {
	t.Parallel()
	sdk := awshttp.NewBuildableClient().WithTransportOptions(func(t *http.Transport) { t.Proxy = http.ProxyURL(&url.URL{Host: "proxy.test"}) })
	if got := clientLike(sdk, httptest.NewRequest(http.MethodGet, "https://server.test/", nil)); got != sdk {
		t.Errorf("got a %T", got)
	}
}
