// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"fmt"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"strings"
	"testing"
	"time"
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
		rc := requestCookies{store: &s, sessions: sessions, page: &url.URL{Scheme: "http", Host: fmt.Sprint(i, ".example")}}
		rc.takeCookies(http.Header{"Set-Cookie": {"a=" + strings.Repeat("x", 5000)}})
		if s.bytes > maxStoreBytes || len(s.mergeCookies(nil, sessions, used)) != 1 {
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

func TestCookiesOfTheProgram(t *testing.T) {
	t.Parallel()
	x := newWeb(t, &fakeTaker{}, obedientSite)
	jar, _ := cookiejar.New(nil)
	base, _ := url.Parse(x.base)
	session := &http.Client{Transport: x.client.Transport, Jar: jar}
	for _, step := range []struct{ own, query, want string }{
		{"1", "to=https://b.test/", ""},
		{"1", "to=https://b.test/?to=/", ""},
		{"1", "to=https://b.test/?to=https://a.test/", "s=1"},
		{"1", "to=https://b.test/?to=http://a.test/", ""},
		{"1", "to=/&set=" + url.QueryEscape("s=deep; Path=/in"), "s=1"},
		{"1", "to=/&set=s=new", "s=new"},
		{"2", "", "s=2"},
		{"2", "to=/&set=" + url.QueryEscape("s=gone; Expires=Thu, 1 Jan 1970 00:00:01 GMT"), ""},
	} {
		jar.SetCookies(base, []*http.Cookie{{Name: "s", Value: step.own, Path: "/"}})
		if _, got := fetch(t, session, "GET", x.base+"/https://a.test/?"+step.query, ""); got != step.want {
			t.Errorf("%+v: got %q", step, got)
		}
	}
}

func TestCookieDates(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		"Thursday, 01-Jan-1970 00:00:01 GMT", "Thu, 01-JAN-70 00:00:01 -0000", "Thu Jan  1 00:00:01 1970", "1 January 1970 0:0:1",
	} {
		if got := parseCookieDate(text); !got.Equal(time.Unix(1, 0)) {
			t.Errorf("%s: %s", text, got)
		}
	}
	for _, text := range []string{"never", "Jan 00:00:01", "31 Feb 1970 00:00:01"} {
		if got := parseCookieDate(text); !got.IsZero() {
			t.Errorf("%s: %s", text, got)
		}
	}
}

func TestRetryHasTheCookieOfARefusal(t *testing.T) {
	t.Parallel()
	x := newWeb(t, &fakeTaker{}, func(w http.ResponseWriter, req *http.Request) {
		if req.URL.Path != "/show" && req.Header.Get("Cookie") == "" {
			w.Header().Set("Set-Cookie", "ok=1")
			w.WriteHeader(http.StatusTooManyRequests)
		}
		fmt.Fprint(w, req.Header.Get("Cookie"))
	})
	x.client.Jar, _ = cookiejar.New(nil)
	for _, path := range []string{"/gate", "/show"} {
		if resp, got := fetch(t, x.client, "GET", x.base+"/http://a.test"+path, ""); got != "ok=1" {
			t.Errorf("%s: %s %s", path, resp.Status, got)
		}
	}
}
