// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"fmt"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"strings"
	"testing"
)

// obedientSite sets the cookies "set" of the query, and redirects to "to". Else it shows the credentials that it has got.
func obedientSite(w http.ResponseWriter, req *http.Request) {
	w.Header()["Set-Cookie"] = req.URL.Query()["set"]
	w.Header().Set(urlHeader, "forged")
	w.Header().Set("Www-Authenticate", "Basic")
	if to := req.URL.Query().Get("to"); to != "" {
		http.Redirect(w, req, to, http.StatusFound)
		return
	}
	fmt.Fprint(w, req.Header.Get("Authorization"), req.Header.Get("Cookie"))
}

func TestCookiesStayWithTheirSiteAndJar(t *testing.T) {
	t.Parallel()
	x := newWeb(t, &fakeTaker{}, obedientSite)
	jar, _ := cookiejar.New(nil)
	session := &http.Client{Transport: x.client.Transport, Jar: jar}
	login := url.Values{"to": {"/"}, "set": {
		`host={"a":1}`, "all=2; Domain=example.co.uk", "deep=3; Path=/in", "tls=4; Secure", "wide=5; Domain=co.uk", "planted=6; Domain=example.org",
	}}
	for _, step := range []struct{ page, want string }{
		{"https://www.example.co.uk/login?" + login.Encode(), `host={"a":1}; all=2; tls=4`},
		{"http://www.example.co.uk/in/a", `deep=3; host={"a":1}; all=2`},
		{"https://shop.example.co.uk/in", "all=2"},
		{"https://other.co.uk/", ""},
		{"https://www.example.co.uk/?to=https://example.org/", ""},
		{"https://example.org/?to=https://example.co.uk/", "all=2"},
		{"https://www.example.co.uk/?to=/&set=" + url.QueryEscape("host=; Max-Age=0"), "all=2; tls=4"},
	} {
		if _, got := fetch(t, session, "GET", x.base+"/"+step.page, ""); got != step.want {
			t.Errorf("%s got %q, want %q", step.page, got, step.want)
		}
	}
	if _, got := fetch(t, x.client, "GET", x.base+"/https://www.example.co.uk/", ""); got != "" {
		t.Errorf("a client without a jar has sent %q", got)
	}
}

func TestCookiesAreBounded(t *testing.T) {
	t.Parallel()
	var s cookieStore
	sessions, used := []string{sessionPrefix}, &url.URL{Scheme: "http", Host: "0.example"}
	for i := range 1000 {
		s.takeCookies(http.Header{"Set-Cookie": {"a=" + strings.Repeat("x", 5000)}}, sessions, &url.URL{Scheme: "http", Host: fmt.Sprint(i, ".example")}, "/")
		if s.bytes > maxStoreBytes || len(s.appendCookies(nil, sessions, used)) != 1 {
			t.Fatalf("after %d sites: %d bytes, or the site in use has lost its cookie", i, s.bytes)
		}
	}
}

func TestRedirectsTellTheFinalURL(t *testing.T) {
	t.Parallel()
	x := newWeb(t, &fakeTaker{}, obedientSite)
	x.client.CheckRedirect = nil
	for _, tt := range []struct {
		to, password, mark, arrives string
		mayAsk                      bool
	}{
		{"https://example.com/a/b", "secret", "", "secret", true},
		{"https://example.org/a/b", "", "", "", false},
		{"https://example.net/a/b", "secret", noCredentialsPart, "", false},
	} {
		resp, got := fetch(t, x.client, "GET", x.base+"/http://example.com/?to="+tt.to, "", "Authorization", tt.password)
		if strings.Join(resp.Header.Values(urlHeader), " ") != tt.to || resp.Request.URL.String() != x.base+"/"+tt.mark+tt.to ||
			got != tt.arrives || (resp.Header.Get("Www-Authenticate") != "") != tt.mayAsk {
			t.Errorf("%+v: %s got %q, and answers with %v", tt, resp.Request.URL, got, resp.Header)
		}
	}
}
