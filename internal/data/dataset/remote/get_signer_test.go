// SPDX-License-Identifier: Apache-2.0

package remote

import (
	"net/http"
	"net/url"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/smithy-go/encoding/httpbinding"
	"github.com/google/go-cmp/cmp"
)

var sdkSigner = v4.NewSigner(func(o *v4.SignerOptions) { o.DisableURIPathEscaping = true }) // S3 escapes keys once

func unsignedGet(key string, checksums bool) *http.Request {
	r := &http.Request{
		Method: http.MethodGet, Host: "server.test:9000",
		URL:    &url.URL{Scheme: "http", Host: "server.test:9000", Path: "/data/" + key, RawPath: "/data/" + httpbinding.EscapePath(key, false)},
		Header: http.Header{"If-Match": {`"tag"`}, "User-Agent": {"test"}, "X-Amz-Content-Sha256": {emptySHA256}},
	}
	if checksums {
		r.Header.Set("X-Amz-Checksum-Mode", "ENABLED")
	}
	return r
}

// TestSignatureIsTheSDKs uses one signer while the second, the day and the credentials change.
func TestSignatureIsTheSDKs(t *testing.T) {
	t.Parallel()
	signer := getSigner{region: "eu-west-1"}
	now := time.Date(2026, 12, 31, 18, 59, 55, 0, time.FixedZone("", -5*3600))
	for i, key := range []string{"a.jpg", "a b+c%20#?.jpg", "猫/~*'(!)&=:@$,;", "a//b/../c/.", "/first", "line\nend\xff"} {
		for _, credentials := range []aws.Credentials{
			{AccessKeyID: "first", SecretAccessKey: "made up"},
			{AccessKeyID: "second", SecretAccessKey: "also made up", SessionToken: "a/b+c=="},
			{AccessKeyID: "second", SecretAccessKey: "also made up", SessionToken: "pasted "},
		} {
			now = now.Add(400 * time.Millisecond)
			got, want := unsignedGet(key, i%2 == 0), unsignedGet(key, i%2 == 0)
			signer.addSignature(got, credentials, now)
			if err := sdkSigner.SignHTTP(t.Context(), credentials, want, emptySHA256, "s3", signer.region, now); err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(want.Header, got.Header); diff != "" {
				t.Errorf("%q at %v (-SDK +ours):\n%s", key, now, diff)
			}
		}
	}
}

func BenchmarkSign(b *testing.B) {
	r, credentials := unsignedGet("000/000001.jpg", true), aws.Credentials{AccessKeyID: "key", SecretAccessKey: "made up"}
	b.Run("getSigner", func(b *testing.B) {
		signer := getSigner{region: "eu-west-1"}
		for b.Loop() {
			signer.addSignature(r, credentials, time.Now())
		}
	})
	b.Run("SDK", func(b *testing.B) {
		for b.Loop() {
			if err := sdkSigner.SignHTTP(b.Context(), credentials, r, emptySHA256, "s3", "eu-west-1", time.Now()); err != nil {
				b.Fatal(err)
			}
		}
	})
}
