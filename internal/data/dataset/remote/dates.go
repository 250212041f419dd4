// SPDX-License-Identifier: Apache-2.0

package remote

import (
	"context"
	"strings"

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

// withoutOddDates removes such dates from the entries of a listing.
func withoutOddDates(page string) string {
	if strings.Contains(page, "<!") { // in a comment or CDATA, a tag is none
		return page
	}
	const begin, end = "<LastModified>", "</LastModified>"
	var kept strings.Builder
	for part := range strings.SplitAfterSeq(page, end) {
		before, date, found := strings.Cut(part, begin)
		date, closed := strings.CutSuffix(date, end)
		if _, err := smithytime.ParseDateTime(date); found && closed && err != nil {
			part = before
		}
		kept.WriteString(part)
	}
	return kept.String()
}
