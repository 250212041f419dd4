// SPDX-License-Identifier: Apache-2.0

package remote

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go/encoding/httpbinding"

	"github.com/volley-batch/volley/internal/data/objstore/s3store"
	"github.com/volley-batch/volley/internal/sys/clock"
	"github.com/volley-batch/volley/internal/text/retryafter"
)

// emptySHA256 is the hash of a request without a body.
const emptySHA256 = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"

// directGetter gets whole objects of one bucket without the SDK's middleware, which is built anew for each
// request and costs more CPU time than a small object's transfer. It repeats a request that the SDK has made
// with success, for other keys. So endpoints, regions, retries and errors remain the SDK's business.
type directGetter struct {
	client      s3.HTTPClient
	bucketURL   url.URL     // Path and RawPath end with the slash before the key
	host        string      // as the SDK has signed it: without a port that is the default
	header      http.Header // what all requests have
	signer      *v4.Signer  // nil: requests are not signed
	region      string
	credentials aws.CredentialsProvider
	clockSkew   time.Duration // how far the server's clock is ahead

	failed atomic.Pointer[time.Time] // when it was given up; nil: it is in use
	// opaqueETags: the content of an object has not had its ETag as MD5 sum, as with encryption by KMS.
	opaqueETags atomic.Bool
}

// newDirectGetter takes its settings from the request with which api has got the whole object at key. It
// returns nil if that was redirected, or signed in a special way as for directory buckets.
func newDirectGetter(api *s3.Client, sent *http.Request, key string) *directGetter {
	escaped, ok := strings.CutSuffix(sent.URL.EscapedPath(), httpbinding.EscapePath(key, false))
	if !ok || !strings.HasSuffix(escaped, "/") || sent.Response != nil {
		return nil
	}
	options := api.Options()
	g := &directGetter{
		client: options.HTTPClient, credentials: options.Credentials, header: http.Header{},
		bucketURL: url.URL{Scheme: sent.URL.Scheme, Host: sent.URL.Host, Path: strings.TrimSuffix(sent.URL.Path, key), RawPath: escaped},
	}
	g.host = cmp.Or(sent.Host, sent.URL.Host)
	for _, name := range [...]string{"User-Agent", "X-Amz-Request-Payer", checksumMode} {
		if value := sent.Header.Get(name); value != "" {
			g.header.Set(name, value)
		}
	}
	authorization := sent.Header.Get("Authorization")
	if authorization == "" {
		return g
	}
	// AWS4-HMAC-SHA256 Credential=KEY/DATE/REGION/s3/aws4_request, …: Amazon S3 API Reference (2006-03-01),
	// "Authenticating Requests: Using the Authorization Header".
	scope, _, ok := strings.Cut(authorization, "/s3/aws4_request,")
	if !ok || !strings.HasPrefix(scope, "AWS4-HMAC-SHA256 ") {
		return nil
	}
	g.signer = v4.NewSigner(func(o *v4.SignerOptions) { o.DisableURIPathEscaping = true })
	g.region = scope[strings.LastIndexByte(scope, '/')+1:]
	g.header.Set("X-Amz-Content-Sha256", emptySHA256)
	return g
}

// get returns nil for any answer but the listed version of o.
func (g *directGetter) get(ctx context.Context, key string, o Object) io.ReadCloser {
	if g.failed.Load() != nil {
		return nil
	}
	byETag := g.header[checksumMode] != nil && mayBeCheckedByETag(o) && !g.opaqueETags.Load()
	answer, err := g.send(ctx, key, o.ETag, byETag)
	if err != nil {
		if ctx.Err() == nil {
			g.failed.Store(new(time.Now()))
		}
		return nil
	}
	if answer.StatusCode == http.StatusOK && answer.ContentLength == o.Size && unquoteETag(answer.Header.Get("Etag")) == o.ETag {
		if byETag {
			return g.readAndCheckETag(answer.Body, o)
		}
		if body, ok := verifyChecksum(answer); ok {
			return body
		}
	}
	answer.Body.Close()
	if answer.StatusCode != http.StatusNotFound && answer.StatusCode != http.StatusPreconditionFailed { // those concern one object
		g.failed.Store(new(time.Now()))
		_ = clock.Sleep(ctx, retryafter.Parse(answer.Header, time.Now(), s3store.MaxPause)) // the next request fails too if ctx has ended
	}
	return nil
}

// smallBody is the content of a small object in memory. Close must be called at most once.
type smallBody struct {
	bytes.Reader
	room [maxCheckedByETag]byte
}

var smallBodies = sync.Pool{New: func() any { return new(smallBody) }}

func (b *smallBody) Close() error {
	smallBodies.Put(b)
	return nil
}

// readAndCheckETag closes the body, and returns its content if that has the ETag as its MD5 sum; else nil.
func (g *directGetter) readAndCheckETag(body io.ReadCloser, o Object) io.ReadCloser {
	defer body.Close()
	checked := smallBodies.Get().(*smallBody)
	content := checked.room[:o.Size]
	if _, err := io.ReadFull(body, content); err != nil {
		return nil
	}
	if !hasMD5(content, o.ETag) {
		g.opaqueETags.Store(true) // or it is damaged, which the server's checksum will show
		return nil
	}
	checked.Reset(content)
	return checked
}

// send asks for the object. With byETag it does not ask for the checksum, which the server has to look up.
func (g *directGetter) send(ctx context.Context, key, etag string, byETag bool) (*http.Response, error) {
	u := g.bucketURL
	u.Path += key
	u.RawPath += httpbinding.EscapePath(key, false)
	request := (&http.Request{Method: http.MethodGet, URL: &u, Host: g.host, Header: maps.Clone(g.header)}).WithContext(ctx)
	request.Header["If-Match"] = []string{`"` + etag + `"`}
	if byETag {
		delete(request.Header, checksumMode)
	}
	if g.signer != nil {
		credentials, err := g.credentials.Retrieve(ctx) // from the SDK's cache, which renews them
		if err != nil {
			return nil, err
		}
		if err := g.signer.SignHTTP(ctx, credentials, request, emptySHA256, "s3", g.region, time.Now().Add(g.clockSkew)); err != nil {
			return nil, err
		}
	}
	request.Header.Set("Accept-Encoding", "identity") // not signed: proxies change it
	return g.client.Do(request)
}
