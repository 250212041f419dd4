// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"context"
	"crypto/tls"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

var (
	// listMarks precede the names of the signed headers, in Authorization, Signature or the query: for AWS's SigV4 and
	// its many copies, for the IETF's first drafts of HTTP signatures, and for the stores of Alibaba and Tencent.
	listMarks = []string{"signedheaders=", `headers="`, "additionalheaders=", "additional-headers=", "q-header-list="}
	// sharedKeyHeaders are those that Azure's SharedKey signs even if they are absent, as far as the proxy may change them.
	sharedKeyHeaders = []string{"content-length", "if-modified-since", "if-none-match"}
	// connectionHeaders do not exist in HTTP/2.
	connectionHeaders = []string{"Connection", "Keep-Alive", "Proxy-Connection"}
)

// signature has the parts of a request that its client has signed, as the client sent them. The proxy may treat such a
// request like any other, since they are put back into each try.
type signature struct {
	header    http.Header // without values: it is signed as absent
	host      string      // empty: it is not signed
	path      string      // with the client's own escapes
	isChunked bool
}

type signatureKey struct{}

// withSignature returns out, which is the proxy's copy of in, with the signature of in if that has one.
func withSignature(out, in *http.Request) *http.Request {
	names, isSigned := listSignedHeaders(in)
	if !isSigned {
		return out
	}
	s := &signature{header: http.Header{}}
	s.path, _, _ = strings.Cut(in.RequestURI, "?")
	for _, listed := range names {
		switch name := http.CanonicalHeaderKey(listed); name {
		case "Proxy-Authorization": // a secret of the task
		case "Host":
			s.host = in.Host
		case "Transfer-Encoding":
			s.isChunked = len(in.TransferEncoding) > 0
		default:
			s.header[name] = in.Header[name]
		}
	}
	return out.WithContext(context.WithValue(out.Context(), signatureKey{}, s))
}

// signatureOf returns nil for a request without one.
func signatureOf(req *http.Request) *signature {
	s, _ := req.Context().Value(signatureKey{}).(*signature)
	return s
}

// listSignedHeaders may return names that are no headers. A signature without a list still covers the URL.
func listSignedHeaders(req *http.Request) (names []string, isSigned bool) {
	isSeparator := func(r rune) bool { return strings.ContainsRune(`; ,"()`, r) }
	h := req.Header
	text := strings.ToLower(h.Get("Authorization") + "&" + h.Get("Signature") + "&" + unescapeIfValid(req.URL.RawQuery))
	for _, mark := range listMarks {
		_, list, _ := strings.Cut(text, mark)
		if end := strings.IndexAny(list, `,&"`); end >= 0 {
			list = list[:end]
		}
		names = append(names, strings.FieldsFunc(list, isSeparator)...)
	}
	for _, list := range slices.Concat(h["Signature-Input"], h["X-Ca-Signature-Headers"]) { // RFC 9421, and Alibaba's gateway
		names = append(names, strings.FieldsFunc(list, isSeparator)...)
	}
	if strings.HasPrefix(text, "sharedkey") {
		names = append(names, sharedKeyHeaders...)
	}
	return names, len(names) > 0 || strings.Contains(text, "signature=") || strings.Contains(text, "&sig=")
}

// forgetLocalParts leaves it to the proxy to set what names its own address, in a request to a base URL or a crawl prefix.
// s may be nil.
func (s *signature) forgetLocalParts(base string) {
	if s == nil {
		return
	}
	if strings.HasPrefix(base, "http://"+s.host+"/") {
		s.host = ""
	}
	if strings.HasPrefix(s.header.Get("Referer"), base) {
		delete(s.header, "Referer")
	}
}

// limitCredentials is for a crawl prefix, where any site can redirect to a URL that lists the client's credentials as
// signed. cookies are those that the page may get. s may be nil.
func (s *signature) limitCredentials(cookies []string) {
	if s == nil {
		return
	}
	delete(s.header, "Authorization")
	if len(s.header["Cookie"]) > 0 && len(cookies) > 0 {
		s.header.Set("Cookie", strings.Join(cookies, "; "))
	} else {
		delete(s.header, "Cookie")
	}
}

// signedTry is the outcome of the first try of a signed request.
type signedTry struct {
	resp *http.Response
	err  error
}

// rejectsSignature reports whether a response, which may be nil, can mean an expired signature or a used nonce.
func rejectsSignature(resp *http.Response) bool {
	return resp != nil && (resp.StatusCode == http.StatusUnauthorized || resp.StatusCode == http.StatusForbidden)
}

// signedTransport sends requests with their signed parts.
type signedTransport struct{ *http.Transport }

// RoundTrip does not change req. If req asks for an uncompressed response and its signature says otherwise, the
// response is decompressed.
func (t signedTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	s := signatureOf(req)
	if s == nil {
		return t.Transport.RoundTrip(req)
	}
	out := req.Clone(req.Context())
	s.restoreHeaders(out)
	s.restorePath(out.URL, t.needsAbsoluteURL(out))
	transport := t.Transport
	if s.needsHTTP1(out) {
		transport = t.cloneForHTTP1()
		defer transport.CloseIdleConnections() // also this one, once its response is read
	}
	resp, err := transport.RoundTrip(out)
	if err != nil {
		return nil, err
	}
	resp.Request = req
	if req.Header.Get("Accept-Encoding") != out.Header.Get("Accept-Encoding") {
		decompressResponse(resp)
	}
	return resp, nil
}

func (t signedTransport) needsAbsoluteURL(req *http.Request) bool {
	if t.Proxy == nil || req.URL.Scheme != "http" {
		return false
	}
	next, _ := t.Proxy(req) // the transport meets an error again
	return next != nil && !strings.HasPrefix(next.Scheme, "socks")
}

func (t signedTransport) cloneForHTTP1() *http.Transport {
	own := t.Clone()
	own.ForceAttemptHTTP2 = false
	own.TLSNextProto = map[string]func(string, *tls.Conn) http.RoundTripper{}
	if own.TLSClientConfig != nil {
		own.TLSClientConfig.NextProtos = nil
	}
	return own
}

func (s *signature) restoreHeaders(out *http.Request) {
	maps.Copy(out.Header, s.header)
	if s.host != "" {
		out.Host = s.host
	}
	if s.isChunked && out.Body != nil {
		out.ContentLength = -1
		out.TransferEncoding = []string{"chunked"}
	}
	if s.hasUnusualLength(out) {
		out.Header["content-length"] = []string{"0"} // the transport drops the canonical name
	}
}

// hasUnusualLength reports whether a length of 0 is signed that the transport would not send.
func (s *signature) hasUnusualLength(out *http.Request) bool {
	return s.header.Get("Content-Length") == "0" && !slices.Contains([]string{http.MethodPost, http.MethodPut, http.MethodPatch}, out.Method)
}

func (s *signature) needsHTTP1(out *http.Request) bool {
	isSigned := func(name string) bool { return len(s.header[name]) > 0 }
	return s.isChunked || s.hasUnusualLength(out) || slices.ContainsFunc(connectionHeaders, isSigned)
}

// restorePath undoes escapeStrayBytes. It goes by the last segments, since a base URL or a crawl prefix precedes them.
func (s *signature) restorePath(u *url.URL, isAbsolute bool) {
	segments := strings.Split(u.EscapedPath(), "/")
	signed := strings.Split(s.path, "/")
	for back := 1; back <= min(len(segments), len(signed)); back++ {
		if own := signed[len(signed)-back]; escapeStrayBytes(own) == segments[len(segments)-back] {
			segments[len(segments)-back] = own
		}
	}
	switch path := strings.Join(segments, "/"); {
	case path == u.EscapedPath():
	case isAbsolute, strings.HasPrefix(path, "//"):
		u.Opaque = "//" + u.Host + path
	default:
		u.Opaque = path
	}
}
