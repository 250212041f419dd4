// SPDX-License-Identifier: Apache-2.0

package remote

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/url"
	"sync"
	"time"

	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/volley-batch/volley/internal/data/objstore/s3store"
)

const (
	// maxOutage is how long downloads wait for a server that has worked. The SDK's retries end after about
	// 10 s, which is less than many a restart takes.
	maxOutage = 2 * time.Minute
	// outagePause is the time between two calls, each with the SDK's retries.
	outagePause = time.Second
)

// outage knows since when a server has been away. The time counts for all downloads together, so that
// once it is over each fails at once.
type outage struct {
	mu        sync.Mutex
	hasWorked bool      // else its address may be wrong, which should be said soon
	since     time.Time // zero: the last call was answered
}

type waitKey struct{}

// WithWaitForServer returns a context in which all calls wait for a server that is away, as downloads always do.
func WithWaitForServer(ctx context.Context) context.Context {
	return context.WithValue(ctx, waitKey{}, true)
}

type outageLogKey struct{}

// WithOutageLog returns a context in which downloads log once that they wait for the server.
func WithOutageLog(ctx context.Context, log *slog.Logger) context.Context {
	return context.WithValue(ctx, outageLogKey{}, log)
}

// waitAfter notes the result of a call of the SDK. If that should be made again, it pauses and returns true.
func (o *outage) waitAfter(ctx context.Context, err error) bool {
	if ctx.Err() != nil {
		return false
	}
	goesOn, began := o.recordAnswer(err)
	if !goesOn {
		return false
	}
	if log, ok := ctx.Value(outageLogKey{}).(*slog.Logger); ok && began {
		log.Warn("the S3 server does not answer; downloads wait for it", "for_up_to", maxOutage, "error", err)
	}
	select {
	case <-time.After(outagePause):
		return true
	case <-ctx.Done():
		return false
	}
}

func (o *outage) recordAnswer(err error) (goesOn, began bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !isServerAway(err) {
		o.hasWorked, o.since = o.hasWorked || err == nil, time.Time{}
		return false, false
	}
	if began = o.since.IsZero(); began {
		o.since = time.Now()
	}
	return o.hasWorked && time.Since(o.since) < maxOutage, began
}

// isServerAway reports whether nothing has answered, only a proxy in front of the server, or a server that stays busy.
func isServerAway(err error) bool {
	if _, ok := errors.AsType[*url.Error](err); ok {
		return !s3store.IsUntrusted(err)
	}
	answer, ok := errors.AsType[*smithyhttp.ResponseError](err)
	return ok && (answer.HTTPStatusCode() == http.StatusTooManyRequests ||
		answer.HTTPStatusCode() >= http.StatusBadGateway && answer.HTTPStatusCode() <= http.StatusGatewayTimeout)
}
