// SPDX-License-Identifier: Apache-2.0

package s3store

import (
	"bytes"
	"cmp"
	"context"
	"encoding/xml"
	"errors"
	"io"
	"net/http"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"
)

const (
	regionHeader = "X-Amz-Bucket-Region"
	// maxErrorBytes bounds the body of a refusal.
	maxErrorBytes = 64 << 10
)

// addRegionReader copies a region from the body of a refusal to its header, since the SDK drops it.
func addRegionReader(stack *middleware.Stack) error {
	return stack.Deserialize.Add(middleware.DeserializeMiddlewareFunc("ReadRegion",
		func(ctx context.Context, in middleware.DeserializeInput, next middleware.DeserializeHandler) (middleware.DeserializeOutput, middleware.Metadata, error) {
			out, metadata, err := next.HandleDeserialize(ctx, in)
			answer, ok := out.RawResponse.(*smithyhttp.Response)
			if err != nil || !ok || !mayBeAboutAccess(answer.StatusCode) {
				return out, metadata, err
			}
			body, err := io.ReadAll(io.LimitReader(answer.Body, maxErrorBytes))
			_ = answer.Body.Close()
			answer.Body = io.NopCloser(bytes.NewReader(body))
			var refusal struct{ Region string }
			_ = xml.Unmarshal(body, &refusal) // then it names none
			answer.Header.Add(regionHeader, strings.TrimSpace(refusal.Region))
			return out, metadata, err
		}), middleware.After)
}

// mayBeAboutAccess reports whether servers give this status for a wrong region or wrong credentials.
func mayBeAboutAccess(status int) bool {
	return status >= http.StatusMovedPermanently && status <= http.StatusForbidden
}

// firstAnswer returns the answer behind err, or the redirect that has led to it; an empty one if there was none.
func firstAnswer(err error) *http.Response {
	refusal, ok := errors.AsType[*smithyhttp.ResponseError](err)
	if !ok || refusal.Response == nil || refusal.Response.Response == nil {
		return &http.Response{}
	}
	answer := refusal.Response.Response
	for answer.Request != nil && answer.Request.Response != nil {
		answer = answer.Request.Response
	}
	return answer
}

// findRegion returns the region that a refusal names. If that only says that the region is wrong, it asks the bucket.
func findRegion(ctx context.Context, api *s3.Client, bucket string, refusal error) string {
	answer, code := firstAnswer(refusal), ErrorCode(refusal)
	wrong := answer.StatusCode/100 == 3 || code == "AuthorizationHeaderMalformed" || code == "IllegalLocationConstraintException"
	if region := answer.Header.Get(regionHeader); region != "" || !wrong {
		return region
	}
	out, err := api.HeadBucket(ctx, &s3.HeadBucketInput{Bucket: &bucket})
	if err != nil {
		return firstAnswer(err).Header.Get(regionHeader)
	}
	return aws.ToString(out.BucketRegion)
}

// HeadObject is that of the SDK, but its error has the server's reason, such as an expired token or another region.
// The answer to HEAD has no body, so it gets that from a request for one byte.
func HeadObject(ctx context.Context, api *s3.Client, bucket, key string, option func(*s3.Options)) (*s3.HeadObjectOutput, error) {
	out, err := api.HeadObject(ctx, &s3.HeadObjectInput{Bucket: &bucket, Key: &key}, option)
	if !mayBeAboutAccess(httpStatus(err)) {
		return out, err
	}
	got, getErr := api.GetObject(ctx, &s3.GetObjectInput{Bucket: &bucket, Key: &key, Range: aws.String("bytes=0-0")}, option)
	if getErr == nil {
		got.Body.Close()
	}
	return nil, cmp.Or(getErr, err)
}
