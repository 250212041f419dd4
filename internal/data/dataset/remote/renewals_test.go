// SPDX-License-Identifier: Apache-2.0

package remote

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// startJob returns the context of a job that was submitted with the key "first". refusals has the server's
// error code for each key that it refuses.
func startJob(t *testing.T, refusals map[string]string, renewed func(asked int64) (key string, mayCome bool)) (context.Context, *fake) {
	t.Helper()
	f := startFake(t, func(w http.ResponseWriter, r *http.Request) {
		if code := refusals[r.Header.Get("X-Amz-Security-Token")]; code != "" {
			refuse(w, http.StatusForbidden, code, "")
			return
		}
		serveBucket(w, r)
	})
	secretOf := func(key string) string {
		if key == "" {
			return ""
		}
		return fmt.Sprintf(`{"accessKeyId": %q, "secretAccessKey": "x", "sessionToken": %[1]q, "endpoint": %q}`, key, f.url)
	}
	var asked atomic.Int64
	c := NewClient(func(context.Context) (string, error) { return secretOf("first"), nil }, func(context.Context) (string, bool) {
		key, mayCome := renewed(asked.Add(1))
		return secretOf(key), mayCome
	})
	return WithClient(t.Context(), c), f
}

func uploadDigits(ctx context.Context) error {
	return Upload(ctx, "s3://data/a", nil, func(w io.Writer) error {
		_, err := io.WriteString(w, "0123456789")
		return err
	})
}

func TestRenewedCredentialsAreTakenWhenNeeded(t *testing.T) {
	at := func(question int64, mayCome bool) func(int64) (string, bool) {
		return func(asked int64) (string, bool) {
			if asked < question {
				return "", mayCome
			}
			return "second", mayCome
		}
	}
	for _, row := range []struct {
		name      string
		refusals  map[string]string
		renewed   func(int64) (string, bool)
		wantKeys  []string
		wantError string
	}{
		{"the first still work", nil, at(1, true), []string{"first"}, ""},
		{"they are there", map[string]string{"first": "AccessDenied"}, at(1, true), []string{"first", "second"}, ""},
		{"they come soon", map[string]string{"first": "ExpiredToken"}, at(2, true), []string{"first", "second"}, ""},
		{"a lack of rights is not waited out", map[string]string{"first": "AccessDenied"}, at(2, true), []string{"first"}, "AccessDenied"},
		{"none may come", map[string]string{"first": "ExpiredToken"}, at(2, false), []string{"first"}, "ExpiredToken"},
		{"both are refused", map[string]string{"first": "ExpiredToken", "second": "AccessDenied"}, at(1, true), []string{"first", "second"}, "access key second"},
	} {
		t.Run(row.name, func(t *testing.T) {
			ctx, f := startJob(t, row.refusals, row.renewed)
			if err := uploadDigits(ctx); row.wantError != "" {
				wantError(t, err, row.wantError)
			} else if err != nil {
				t.Error(err)
			}
			if got := strings.Fields(strings.ReplaceAll(strings.Join(f.seen(), " "), "us-east-1", "")); !slices.Equal(got, row.wantKeys) {
				t.Errorf("the requests had the keys %q, want %q", got, row.wantKeys)
			}
		})
	}
}

func TestWaitForRenewalEndsForAllRequests(t *testing.T) {
	defer func(old time.Duration) { maxRenewalWait = old }(maxRenewalWait)
	maxRenewalWait = time.Millisecond
	var questions int64
	key := ""
	ctx, _ := startJob(t, map[string]string{"first": "ExpiredToken", "": "AccessDenied"}, func(asked int64) (string, bool) {
		questions = asked
		return key, true
	})
	wantError(t, uploadDigits(ctx), "ExpiredToken")
	before := questions
	wantError(t, Download(ctx, digits, io.Discard), "ExpiredToken")
	if questions != before+1 {
		t.Errorf("the next request has asked %d times", questions-before)
	}
	key = "late"
	if err := Download(ctx, digits, io.Discard); err != nil {
		t.Error(err)
	}
}

func TestPublicBucketIsReadWithoutWaitingForRenewal(t *testing.T) {
	ctx, _ := startJob(t, map[string]string{"first": "ExpiredToken"}, func(int64) (string, bool) {
		t.Error("it has asked for new credentials")
		return "", false
	})
	if err := Download(ctx, digits, io.Discard); err != nil {
		t.Error(err)
	}
}
