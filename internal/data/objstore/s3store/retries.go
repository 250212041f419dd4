// SPDX-License-Identifier: Apache-2.0

package s3store

import (
	"context"
	"net/http"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/ratelimit"
	"github.com/aws/aws-sdk-go-v2/aws/retry"

	"github.com/volley-batch/volley/internal/sys/clock"
	"github.com/volley-batch/volley/internal/text/retryafter"
)

const (
	attempts   = 5
	maxBackoff = 5 * time.Second
	// MaxPause is how long one call waits in all for a server that asks for fewer requests.
	MaxPause = time.Minute
	// firstPause doubles with each such answer, up to maxBackoff.
	firstPause = 200 * time.Millisecond
)

// newRetryer tries often enough to outlast a restart, and a conflict: S3 answers 409 when
// two conditional writes meet, and wants the loser to ask again.
func newRetryer() aws.Retryer {
	return retry.NewStandard(func(o *retry.StandardOptions) {
		o.MaxBackoff = maxBackoff
		// The SDK's budget for all calls together is spent in a second by a hundred
		// transfers when a server restarts, and all others would fail at their first error.
		o.RateLimiter = ratelimit.None
		others := retry.IsErrorRetryables(o.Retryables)
		o.Retryables = []retry.IsErrorRetryable{retry.IsErrorRetryableFunc(func(err error) aws.Ternary {
			if isThrottled(err) {
				return aws.FalseTernary // see repeatWhileThrottled
			}
			if ErrorCode(err) == "ExpiredToken" {
				return aws.FalseTernary // the same credentials would be refused again, and callers renew them
			}
			return others.IsErrorRetryable(err)
		}), retry.RetryableErrorCode{Codes: map[string]struct{}{"ConditionalRequestConflict": {}, "OperationAborted": {}}}}
	})
}

func isThrottled(err error) bool {
	status := httpStatus(err)
	return status == http.StatusTooManyRequests || ErrorCode(err) == "SlowDown" ||
		status == http.StatusServiceUnavailable && firstAnswer(err).Header.Get("Retry-After") != ""
}

// repeatWhileThrottled counts time and not attempts: under a rate limit, some of many requests are refused often in a row.
func repeatWhileThrottled(ctx context.Context, send func() error) error {
	left := MaxPause
	for backoff := clock.NewJitteredBackoff(firstPause, maxBackoff, clock.FullJitter); ; {
		err := send()
		if err == nil || left <= 0 || !isThrottled(err) {
			return err
		}
		pause := retryafter.Parse(firstAnswer(err).Header, time.Now(), MaxPause) + backoff.Next()
		if err := clock.Sleep(ctx, pause); err != nil {
			return err
		}
		left -= pause
	}
}
