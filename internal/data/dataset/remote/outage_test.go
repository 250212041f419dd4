// SPDX-License-Identifier: Apache-2.0

package remote

import (
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
)

func TestHowLongAnOutageIsWaitedFor(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var o outage
		var log strings.Builder
		ctx := WithOutageLog(t.Context(), slog.New(slog.NewTextHandler(&log, nil)))
		refused := &url.Error{Err: errors.New("connection refused")}
		for i, c := range []struct {
			err  error
			want time.Duration
		}{
			{refused, 0}, // it has never worked
			{nil, 0},
			{refused, maxOutage},
			{refused, 0}, // the same outage
			{errors.New("access denied"), 0},
			{&url.Error{Err: &tls.CertificateVerificationError{}}, 0},
			{refused, maxOutage},
		} {
			began := time.Now()
			for o.waitAfter(ctx, c.err) {
			}
			if got := time.Since(began); got != c.want {
				t.Errorf("call %d (%v) waits for %v, want %v", i, c.err, got, c.want)
			}
		}
		if n := strings.Count(log.String(), "connection refused"); n != 2 {
			t.Errorf("%d lines for two outages:\n%s", n, &log)
		}
	})
}

// stopRetries makes the SDK give up at once.
func stopRetries(t *testing.T) {
	t.Helper()
	s, err := OwnClient().server.Session(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	s.API = s3.New(s.API.Options(), func(o *s3.Options) { o.RetryMaxAttempts = 1 })
}

func TestDownloadOutlastsTheSDKsRetries(t *testing.T) {
	var requests atomic.Int32
	f := startFake(t, func(w http.ResponseWriter, r *http.Request) {
		if n := requests.Add(1); n == 2 || n == 3 {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		serveDigits(w, r)
	})
	stopRetries(t)
	if downloadDigits(t, 2); f.senders() != "SdSS" {
		t.Errorf("the requests were %s", f.senders())
	}
}

func TestUntrustedServerIsExplained(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(serveDigits))
	defer server.Close()
	startFake(t, nil)
	t.Setenv("AWS_ENDPOINT_URL_S3", server.URL)
	t.Setenv("AWS_CA_BUNDLE", "")
	stopRetries(t)
	if err := Download(t.Context(), digits, io.Discard); err == nil || !strings.Contains(err.Error(), "AWS_CA_BUNDLE") {
		t.Errorf("got %v", err)
	}
}
