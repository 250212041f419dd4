// SPDX-License-Identifier: Apache-2.0

package remote

import (
	"context"
	"io"
	"sync"
	"time"

	awsmiddleware "github.com/aws/aws-sdk-go-v2/aws/middleware"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	smithyhttp "github.com/aws/smithy-go/transport/http"
)

// directPause is how long all requests for a bucket go through the SDK after a direct one has failed: the
// SDK backs off from a busy server, and corrects a wrong clock.
var directPause = 10 * time.Second

// directGetters has a directGetter for each bucket from which the SDK has got a whole object.
type directGetters struct{ byBucket sync.Map }

// get returns the content of the listed version of o. nil: the caller must ask through the SDK.
func (d *directGetters) get(ctx context.Context, bucket, key string, o Object) io.ReadCloser {
	if g, ok := d.byBucket.Load(bucket); ok {
		return g.(*directGetter).get(ctx, key, o)
	}
	return nil
}

// learn makes a getter from the call with which api has got a whole object, if the bucket needs one.
func (d *directGetters) learn(api *s3.Client, bucket, key string, out *s3.GetObjectOutput) {
	if old, ok := d.byBucket.Load(bucket); ok {
		if failed := old.(*directGetter).failed.Load(); failed == nil || time.Since(*failed) < directPause {
			return
		}
	}
	if answer, ok := awsmiddleware.GetRawResponse(out.ResultMetadata).(*smithyhttp.Response); ok && answer.Request != nil {
		if g := newDirectGetter(api, answer.Request, key); g != nil {
			g.clockSkew, _ = awsmiddleware.GetAttemptSkew(out.ResultMetadata)
			d.byBucket.Store(bucket, g)
		}
	}
}
