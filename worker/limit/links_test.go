// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"compress/gzip"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"
)

func TestLinksLeadThroughTheProxy(t *testing.T) {
	t.Parallel()
	const api = "https://api.test/v1"
	target, _ := url.Parse(api)
	asked, _ := url.Parse(api + "/a")
	r := &route{target: target, base: "BASE"}
	for _, tt := range []struct{ header, from, want string }{ // no header: the body; no want: unchanged
		{"Link", `<API/a?ids=1,2>; title="<x>"; rel="next", <API/z>;REL=last`, `<BASE/a?ids=1,2>; title="<x>"; rel="next", <BASE/z>;REL=last`},
		{"Link", `</v1/b>; rel="alternate next", <?p=1>; rel=prev`, `<BASE/b>; rel="alternate next", <BASE/a?p=1>; rel=prev`},
		{"Link", `<https://API.test:443/v10/a%2Fb>; rel=next`, `<BASE_/v10/a%2Fb>; rel=next`},
		{"Link", `<http://api.test/v1?p=2>; rel=next`, `<BASE?p=2>; rel=next`},
		{"Link", `<API/a>; rel=canonical, <https://other.test/>; rel=next, <//%zz>; rel=next`, ""},
		{"Link", `<50%-off?p=5%>; rel=next`, `<BASE/50%25-off?p=5%>; rel=next`},
		{"", `{"next":"API/a%2Fb|5%"}`, `{"next":"BASE/a%2Fb%7C5%25"}`},
		{"Operation-Location", `API/7`, `BASE/7`},
		{"", ` {"n": 1.0, "next": "API/b"}` + "\n{}", `{"n": 1.0, "next": "BASE/b"}` + "\n{}"},
		{"", `{"@odata.nextLink":"API/b","url":"API/a"}`, `{"@odata.nextLink":"BASE/b","url":"API/a"}`},
		{"", `{"next_page_url":"https:\/\/api.test\/v1\/b"}`, `{"next_page_url":"BASE/b"}`},
		{"", `{"_links":{"next":{"href":"API/b"}}}`, `{"_links":{"next":{"href":"BASE/b"}}}`},
		{"", `{"links":[{"href":"API/a"},{"href":"API/b","rel":"next"}]}`, `{"links":[{"href":"API/a"},{"href":"BASE/b","rel":"next"}]}`},
		{"", `{"items":[{"next":"API/b"}],"next_episode":"API/c","next":"/v1/b"}`, ""},
		{"", `{"next":"API/b"`, ""},
		{"", `<feed><id>API/b</id><link href="API/b('x')?a&amp;b&#38;c" rel="next"/></feed>`, `<feed><id>API/b</id><link href="BASE/b('x')?a&amp;b&#38;c" rel="next"/></feed>`},
		{"", `<rss><channel><a:link rel='next' href='API/b'/></channel></rss>`, `<rss><channel><a:link rel='next' href='BASE/b'/></channel></rss>`},
		{"", `<w:Features schema="API/b" next="API/b?2"/>`, `<w:Features schema="API/b" next="BASE/b?2"/>`},
		{"", `<r><NextPage><![CDATA[API/b]]></NextPage></r>`, `<r><NextPage><![CDATA[BASE/b]]></NextPage></r>`},
		{"", "<?xml encoding='latin1'?><r>\xe9&nbsp;<next> API/b</next></r>\n", "<?xml encoding='latin1'?><r>\xe9&nbsp;<next> BASE/b</next></r>\n"},
		{"", `<feed><entry><link rel="next" href="API/b"/></entry><link href="API/a"/></feed>`, ""},
		{"", `</a><next>API/b`, ""},
		{"", `<r><next>API/b</ne`, ""},
	} {
		from := strings.NewReplacer("API/", api+"/").Replace(tt.from)
		want := strings.NewReplacer("API/", api+"/").Replace(tt.want)
		if want == "" {
			want = from
		}
		resp := &http.Response{
			StatusCode: http.StatusOK, Request: &http.Request{URL: asked}, Body: io.NopCloser(strings.NewReader(from)),
			Header: http.Header{"Content-Type": {"application/hal+json"}, tt.header: {from}},
		}
		if strings.HasPrefix(from, "<") {
			resp.Header.Set("Content-Type", "application/atom+xml; type=feed")
		}
		_ = r.rewriteLinks(resp)
		got, err := io.ReadAll(resp.Body)
		if tt.header != "" {
			got = []byte(resp.Header.Get(tt.header))
		}
		if string(got) != want || err != nil {
			t.Errorf("%s became %s, %v; want %s", from, got, err, want)
		}
	}
}

func TestCompressedPageLinksOutsideTheUpstreamPath(t *testing.T) {
	t.Parallel()
	base, _ := newProxy(t, &fakeTaker{}, serve(t, false, func(w http.ResponseWriter, req *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("Content-Encoding", "gzip")
		w.Header().Set("Asked", req.RequestURI)
		z := gzip.NewWriter(w)
		_, _ = io.WriteString(z, `{"next":"http://`+req.Host+`/ids/a%2Fb?p=2"}`)
		_ = z.Close()
	}), "/v1")
	_, page := fetch(t, client(t), http.MethodGet, base, "")
	next, err := url.Parse(strings.Split(page, `"`)[3])
	if err != nil || !strings.HasPrefix(next.String(), base) {
		t.Fatal(page, err)
	}
	for _, at := range []string{next.String(), base + next.RequestURI()} {
		if resp, _ := fetch(t, client(t), http.MethodGet, at, ""); resp.Header.Get("Asked") != "/ids/a%2Fb?p=2" {
			t.Errorf("%s: %s %v", at, resp.Status, resp.Header)
		}
	}
}

func TestJSONStreamFlowsAndItsBreakIsNoticed(t *testing.T) {
	t.Parallel()
	for _, beginning := range []string{`[{"a":1}`, `{"a":1}`} {
		received := make(chan struct{})
		base, _ := newProxy(t, &fakeTaker{}, serve(t, false, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			_, _ = io.WriteString(w, beginning)
			_ = http.NewResponseController(w).Flush()
			<-received
			panic(http.ErrAbortHandler)
		}), "")
		resp, err := client(t).Get(base)
		close(received)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := io.ReadAll(resp.Body); string(got) != beginning || err == nil {
			t.Errorf("%s: got %s, %v", beginning, got, err)
		}
		_ = resp.Body.Close()
	}
}

func TestPartialPageIsRewrittenUnlessItIsOfBytes(t *testing.T) {
	t.Parallel()
	const page = `{"next":"http://127.0.0.1/b"}`
	for part, want := range map[string]string{"items 0-9/99": `{"next":"NEW"}`, "bytes 0-28/99": page} {
		resp := &http.Response{
			StatusCode: http.StatusPartialContent, Body: io.NopCloser(strings.NewReader(page)),
			Header: http.Header{"Content-Type": {"application/json"}, "Content-Range": {part}},
		}
		rewriteBodyLinks(resp, func(*url.URL) string { return "NEW" })
		if got, _ := io.ReadAll(resp.Body); string(got) != want {
			t.Errorf("%s: %s, want %s", part, got, want)
		}
	}
}
