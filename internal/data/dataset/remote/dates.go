// SPDX-License-Identifier: Apache-2.0

package remote

import (
	"context"
	"strings"
	"time"

	"github.com/aws/smithy-go/middleware"
	smithytime "github.com/aws/smithy-go/time"
	smithyhttp "github.com/aws/smithy-go/transport/http"
)

// The SDK fails a whole call for a date that is not written as AWS does. An object counts by its ETag, so such dates
// are left out instead.

// addOddDateRemover is an option for all calls. It removes such a date from the header.
func addOddDateRemover(stack *middleware.Stack) error {
	return stack.Deserialize.Add(middleware.DeserializeMiddlewareFunc("RemoveOddDate",
		func(ctx context.Context, in middleware.DeserializeInput, next middleware.DeserializeHandler) (middleware.DeserializeOutput, middleware.Metadata, error) {
			out, metadata, err := next.HandleDeserialize(ctx, in)
			if answer, ok := out.RawResponse.(*smithyhttp.Response); ok && err == nil {
				if _, err := smithytime.ParseHTTPDate(answer.Header.Get("Last-Modified")); err != nil {
					answer.Header.Del("Last-Modified")
				}
			}
			return out, metadata, err
		}), middleware.After)
}

// parseListedDate returns nil for an odd date.
func parseListedDate(text string) *time.Time {
	date, err := smithytime.ParseDateTime(text)
	if err != nil {
		return nil
	}
	return &date
}

// withoutOddDate returns an entry of a listing that the SDK's decoder accepts, as far as its date goes.
func withoutOddDate(entry string) string {
	before, after, _ := strings.Cut(entry, "<LastModified>")
	if text, after, ok := strings.Cut(after, "</LastModified>"); ok && parseListedDate(text) == nil {
		return before + after
	}
	return entry
}
