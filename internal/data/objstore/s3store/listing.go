// SPDX-License-Identifier: Apache-2.0

package s3store

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"
)

// maxListingBytes bounds one page. 1,000 of the longest keys, escaped, take 4 MB.
const maxListingBytes = 64 << 20

// incompleteListingError is an answer with status 200 that is not a whole page.
type incompleteListingError struct{ cause error }

func (e incompleteListingError) Error() string {
	return "the server's answer is not a whole list of objects: " + e.cause.Error()
}
func (e incompleteListingError) Unwrap() error { return e.cause }

// RetryableError has the SDK ask again.
func (incompleteListingError) RetryableError() bool { return true }

// RequireWholeListing is an option for ListObjectsV2. The SDK takes an empty answer, or a proxy's HTML, for the last
// page of a listing, so objects would be missing without a word. With this option it asks again, and then fails.
// Afterwards IsTruncated says whether there is a next page, and then there is a token for it.
func RequireWholeListing(o *s3.Options) {
	o.APIOptions = append(o.APIOptions, func(stack *middleware.Stack) error {
		return errors.Join(
			stack.Deserialize.Add(middleware.DeserializeMiddlewareFunc("ReadWholePage", readWholePage), middleware.After),
			stack.Initialize.Add(middleware.InitializeMiddlewareFunc("CheckContinuation", checkContinuation), middleware.After))
	})
}

func readWholePage(ctx context.Context, in middleware.DeserializeInput, next middleware.DeserializeHandler) (middleware.DeserializeOutput, middleware.Metadata, error) {
	out, metadata, err := next.HandleDeserialize(ctx, in)
	answer, ok := out.RawResponse.(*smithyhttp.Response)
	if err != nil || !ok || answer.StatusCode >= http.StatusMultipleChoices {
		return out, metadata, err
	}
	page, err := io.ReadAll(io.LimitReader(answer.Body, maxListingBytes))
	_ = answer.Body.Close()
	answer.Body = io.NopCloser(bytes.NewReader(page))
	if err == nil && !endsListing(page) {
		err = fmt.Errorf("it has %d bytes and ends with %q", len(page), page[max(0, len(page)-80):])
	}
	if err != nil {
		return out, metadata, incompleteListingError{err}
	}
	return out, metadata, nil
}

// endsListing reports whether the last tag closes the root of a listing. Servers call that ListBucketResult,
// ListObjectsV2Result and the like, and no other element of theirs has "List" in its name.
func endsListing(page []byte) bool {
	tag := bytes.TrimSpace(page[max(0, bytes.LastIndexByte(page, '<')):])
	closes := bytes.HasPrefix(tag, []byte("</")) && bytes.HasSuffix(tag, []byte(">")) || bytes.HasSuffix(tag, []byte("/>"))
	return closes && bytes.Contains(tag, []byte("List"))
}

func checkContinuation(ctx context.Context, in middleware.InitializeInput, next middleware.InitializeHandler) (middleware.InitializeOutput, middleware.Metadata, error) {
	out, metadata, err := next.HandleInitialize(ctx, in)
	page, ok := out.Result.(*s3.ListObjectsV2Output)
	request, _ := in.Parameters.(*s3.ListObjectsV2Input)
	if err != nil || !ok || request == nil {
		return out, metadata, err
	}
	token := aws.ToString(page.NextContinuationToken)
	if page.IsTruncated == nil {
		page.IsTruncated = new(token != "")
	}
	if *page.IsTruncated && (token == "" || token == aws.ToString(request.ContinuationToken)) {
		err = errors.New("the server has cut the list short, and does not say where it continues")
	}
	return out, metadata, err
}
