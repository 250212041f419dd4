// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"bytes"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"testing"
)

func TestForward(t *testing.T) {
	t.Parallel()
	plain := serve(t, false, func(w http.ResponseWriter, req *http.Request) {
		fmt.Fprint(w, req.Host, req.URL, req.Header.Get("Proxy-Authorization"))
	})
	secret := serve(t, true, func(w http.ResponseWriter, req *http.Request) { fmt.Fprint(w, req.Host, req.URL) })
	other := serve(t, false, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusTooManyRequests) })
	var log bytes.Buffer
	p := NewProxy(slog.New(slog.NewTextHandler(&log, nil)), nil)
	f := &fakeTaker{late: 1}
	forward, end, err := p.Open(Requester{Taker: f}, []*ProxyRoute{{Limit: "a", Upstream: plain.URL}, {Limit: "b", Upstream: secret.URL + "/v1"}})
	if err != nil {
		t.Fatal(err)
	}
	through, err := url.Parse(forward)
	if err != nil {
		t.Fatal(err)
	}
	c := client(t)
	c.Transport = &http.Transport{Proxy: http.ProxyURL(through), TLSClientConfig: secret.Client().Transport.(*http.Transport).TLSClientConfig}
	defer c.CloseIdleConnections()
	for _, tt := range []struct {
		url       string
		status    int
		used      int // permits, in all
		untouched bool
	}{
		{plain.URL + "/x?y=1", 200, 1, false},
		{plain.URL + "/x?y=2", 200, 2, false},
		{other.URL + "/", 429, 2, true},    // under no limit, and passed on as it is
		{secret.URL + "/x", 200, 3, false}, // a connection
		{secret.URL + "/y", 200, 3, false}, // the same one
	} {
		resp, text := fetch(t, c, "GET", tt.url, "")
		_, used, _ := f.counts()
		if resp.StatusCode != tt.status || !tt.untouched && "//"+text != tt.url[strings.Index(tt.url, "//"):] || used != tt.used {
			t.Errorf("%s: %s %s, %d permits used, want %d", tt.url, resp.Status, text, used, tt.used)
		}
	}
	end()
	if resp, _ := fetch(t, c, "GET", plain.URL, ""); resp.StatusCode != http.StatusProxyAuthRequired {
		t.Errorf("after the end of the task: %s", resp.Status)
	}
	if err := p.Close(); err != nil {
		t.Error(err)
	}
	if n := strings.Count(log.String(), "is not paced by requests"); n != 1 {
		t.Errorf("%d warnings, want 1: %s", n, &log)
	}
}
