// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"bufio"
	"compress/gzip"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestListSignedHeaders(t *testing.T) {
	t.Parallel()
	for sketch, want := range map[string]string{
		"GET /||Authorization: AWS4-HMAC-SHA256 Credential=a/b, SignedHeaders=accept-encoding;host, Signature=1": "accept-encoding host",
		"GET /||Authorization: HMAC-SHA256 SignedHeaders=x-ms-date;host&Signature=1":                             "x-ms-date host",
		"GET /?X-Amz-SignedHeaders=host%3Buser-agent&X-Amz-Signature=1":                                          "host user-agent",
		"GET /?x-goog-signedheaders=host;cookie":                                                                 "host cookie",
		`GET /||Authorization: Signature keyId="k",headers="date user-agent",signature="1"`:                      "date user-agent",
		`GET /||Signature-Input: sig=("cookie" "user-agent")`:                                                    "sig= cookie user-agent",
		"GET /||Authorization: SharedKey account:1":                                                              strings.Join(sharedKeyHeaders, " "),
		"GET /?Expires=1&Signature=1":                                                                            "",
		"GET /?sig=1":                                                                                            "",
		"GET /?q=1||Authorization: Bearer 1":                                                                     "not signed",
	} {
		req, _ := sketchRequest(t, sketch)
		names, isSigned := listSignedHeaders(req)
		got := strings.Join(names, " ")
		if !isSigned {
			got = "not signed"
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", sketch, got, want)
		}
	}
}

// echoRequest answers with the lines of the request.
func echoRequest(w http.ResponseWriter, req *http.Request) {
	if req.URL.Path == robotsPath {
		return
	}
	fmt.Fprintf(w, "%s\nTransfer-Encoding: %s\n", req.RequestURI, strings.Join(req.TransferEncoding, ""))
	_ = req.Header.Write(w)
}

// sendRaw returns the lines of the response to a request that no client library has touched.
func sendRaw(t *testing.T, address, request string) []string {
	t.Helper()
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	fmt.Fprint(conn, request)
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(resp.Body)
	return strings.Split(strings.ReplaceAll(string(text), "\r", ""), "\n")
}

func TestSignedPartsArriveAsSentOnEveryRoute(t *testing.T) {
	t.Parallel()
	const target = "/a|b/%2F{c}?d=1;2&e=%zz"
	common := map[string]string{
		"Accept-Encoding": "gzip, br", "User-Agent": "curl/8", "Volley-Cost": "tokens=1", "Cookie": "b=2; a=1", "Connection": "keep-alive",
		"X-Forwarded-For": "192.0.2.1",
	}
	upstream := serve(t, false, echoRequest)
	baseURL, _ := newProxy(t, &fakeTaker{}, serve(t, true, echoRequest), "")
	host := upstream.Listener.Addr().String()
	forwardOf := func(limits map[string]string) string {
		task := newInterceptedTask(t, limits)
		task.open()
		return task.url.String()
	}
	for route, to := range map[string]struct{ proxy, prefix string }{
		"named host":   {forwardOf(map[string]string{host: "api"}), upstream.URL},
		"other host":   {forwardOf(map[string]string{"api.test": "api"}), upstream.URL},
		"crawl":        {forwardOf(map[string]string{"*": "web"}), upstream.URL},
		"base URL":     {proxy: baseURL},
		"crawl prefix": {proxy: newWeb(t, &fakeTaker{}, echoRequest).base + "/http://site.test"},
	} {
		for _, form := range []struct{ method, header, value, body string }{
			{"POST", "Transfer-Encoding", "chunked", "1\r\na\r\n0\r\n\r\n"},
			{"GET", "Content-Length", "0", ""},
		} {
			proxy, err := url.Parse(to.proxy)
			if err != nil {
				t.Fatal(err)
			}
			signed := maps.Clone(common)
			signed[form.header] = form.value
			want := []string{target}
			for name, value := range signed {
				want = append(want, name+": "+value)
			}
			login := &http.Request{Header: http.Header{}}
			key, _ := proxy.User.Password()
			login.SetBasicAuth("task", key)
			got := sendRaw(t, proxy.Host, fmt.Sprintf(
				"%s %s HTTP/1.1\r\nHost: %s\r\nProxy-Authorization: %s\r\nAuthorization: AWS4 SignedHeaders=host;proxy-authorization;%s\r\n%s\r\n\r\n%s",
				form.method, to.prefix+proxy.Path+target, proxy.Host, login.Header.Get("Authorization"),
				strings.ToLower(strings.Join(slices.Collect(maps.Keys(signed)), ";")), strings.Join(want[1:], "\r\n"), form.body))
			got = slices.DeleteFunc(got, func(line string) bool {
				return line == "" || line == "Transfer-Encoding: " || strings.HasPrefix(line, "Authorization:")
			})
			slices.Sort(got)
			slices.Sort(want)
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("%s, %s: (-want +got)\n%s", route, form.method, diff)
			}
		}
	}
}

func TestRedirectTargetCannotSignForCredentials(t *testing.T) {
	t.Parallel()
	w := newWeb(t, &fakeTaker{}, echoRequest)
	page := w.base + "/" + noCredentialsPart + "http://other.test/?X-Amz-SignedHeaders=authorization%3Bcookie%3Breferer"
	_, text := fetch(t, w.client, http.MethodGet, page, "", "Authorization", "secret", "Cookie", "a=secret", "Referer", w.base+"/http://site.test/")
	if strings.Contains(text, "secret") || !strings.Contains(text, "Referer: http://site.test/") {
		t.Errorf("the other site got:\n%s", text)
	}
}

func TestSignedAbsenceOfAConditionIsKept(t *testing.T) {
	t.Parallel()
	in, _ := sketchRequest(t, "GET /blob||Authorization: SharedKey account:1")
	out := withSignature(in.Clone(t.Context()), in)
	out.Header.Set("If-None-Match", "a")
	signatureOf(out).restoreHeaders(out)
	if got := out.Header.Get("If-None-Match"); got != "" {
		t.Errorf("If-None-Match is %q", got)
	}
}

func TestCompressedStreamOfASignedCallGoesOnAndIsMetered(t *testing.T) {
	t.Parallel()
	hasFirstEvent := make(chan struct{})
	base, taker := newMeteredProxy(t, nil, nil, func(w http.ResponseWriter, req *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		w.Header().Set("Content-Encoding", req.Header.Get("Accept-Encoding"))
		z := gzip.NewWriter(w)
		defer z.Close()
		fmt.Fprint(z, "data: {}\n\n")
		_ = z.Flush()
		_ = http.NewResponseController(w).Flush()
		select {
		case <-hasFirstEvent:
		case <-req.Context().Done():
		}
		fmt.Fprint(z, `data: {"usage": {"input_tokens": 7, "output_tokens": 3}}`+"\n\n")
	})
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, base+"/model/m/invoke", strings.NewReader(`{"messages": ["a"]}`))
	if err != nil {
		t.Fatal(err)
	}
	req.Header = http.Header{"Accept-Encoding": {"gzip"}, "Authorization": {"AWS4 SignedHeaders=accept-encoding"}}
	resp, err := client(t).Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	events := bufio.NewReader(resp.Body)
	if line, _ := events.ReadString('\n'); line != "data: {}\n" || resp.Header.Get("Content-Encoding") != "" {
		t.Fatalf("got %q with %v", line, resp.Header)
	}
	close(hasFirstEvent)
	_, _ = io.Copy(io.Discard, events)
	if bill := <-taker.bills; bill.GetInputTokens() != 7 || bill.GetOutputTokens() != 3 {
		t.Errorf("bill: %v", bill)
	}
}

func TestClientGetsTheFirstOutcomeIfItsSignatureIsSpent(t *testing.T) {
	t.Parallel()
	const signed = "AWS4 SignedHeaders=host"
	const cut = 0
	for _, tc := range []struct {
		name, authorization string
		statuses            []int
		padding             int
		want                string
	}{
		{"a refusal", signed, []int{429, 401}, 0, "429 try 1"},
		{"two failures", signed, []int{503, 502, 403}, 0, "503 try 1"},
		{"a cut connection", signed, []int{cut, 401}, 0, "502"},
		{"a long refusal", signed, []int{429, 401}, maxRetriedBytes, "429"},
		{"a signature that holds", signed, []int{429, 200}, 0, "200 try 2"},
		{"another error", signed, []int{429, 404}, 0, "404 try 2"},
		{"a wrong signature", signed, []int{401}, 0, "401 try 1"},
		{"no signature", "Bearer 1", []int{429, 401}, 0, "401 try 2"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			var tries atomic.Int32
			base, _ := newProxy(t, &fakeTaker{}, serve(t, false, func(w http.ResponseWriter, _ *http.Request) {
				try := tries.Add(1)
				if tc.statuses[try-1] == cut {
					panic(http.ErrAbortHandler)
				}
				w.WriteHeader(tc.statuses[try-1])
				fmt.Fprintf(w, "try %d%s", try, strings.Repeat(" ", tc.padding))
			}), "")
			resp, text := fetch(t, client(t), http.MethodGet, base+"/a", "", "Authorization", tc.authorization)
			if got := fmt.Sprint(resp.StatusCode, " ", text); !strings.HasPrefix(got, tc.want) || int(tries.Load()) != len(tc.statuses) {
				t.Errorf("got %q after %d tries, want %q", got, tries.Load(), tc.want)
			}
		})
	}
}
