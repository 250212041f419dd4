// SPDX-License-Identifier: Apache-2.0

package s3store

import (
	"context"
	"fmt"
	"net/url"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/volley-batch/volley/internal/data/objstore"
)

// IsDirectoryBucket reports whether a name is that of a directory bucket (S3 Express One Zone) or of its
// access point. The SDK goes by the same endings (service/s3 v1.114.6, endpoints.go). Such a bucket lists
// keys in no order, and only below prefixes that end in a slash (api_op_ListObjectsV2.go).
func IsDirectoryBucket(name string) bool {
	return strings.HasSuffix(name, "--x-s3") || strings.HasSuffix(name, "--xa-s3")
}

// checkUsableAsStore refuses the kinds of buckets that are known not to work, and whose faults
// objstore.Probe would miss or blame on the credentials. endpoint is empty for that of AWS.
func checkUsableAsStore(bucket, endpoint string) error {
	if IsDirectoryBucket(bucket) {
		return fmt.Errorf("%w: a directory bucket (S3 Express One Zone) lists its keys in no order and only by whole folders; use a general purpose bucket", objstore.ErrUnsupported)
	}
	// Google's If-Match and If-None-Match are for reading only (Cloud Storage, "Request preconditions").
	// It has global, regional and private hosts, all in one domain.
	if u, err := url.Parse(endpoint); err == nil && strings.HasSuffix(strings.ToLower(strings.TrimSuffix(u.Hostname(), ".")), ".googleapis.com") {
		return fmt.Errorf("%w: Google Cloud Storage lacks S3's conditional writes (If-None-Match, If-Match), so two writers could both win; use a shared directory or another S3 server", objstore.ErrUnsupported)
	}
	return nil
}

// ListedKey returns the key of an object in a listing that was requested with EncodingType url. Without
// that, one key with a control character makes the whole page invalid XML. A server that has encoded the
// keys says so in its answer (service/s3 v1.114.6, ListObjectsV2Output.EncodingType); others ignore the
// request, and their % and + are plain characters.
func ListedKey(page *s3.ListObjectsV2Output, o types.Object) (string, error) {
	if page.EncodingType != types.EncodingTypeUrl {
		return aws.ToString(o.Key), nil
	}
	return url.QueryUnescape(aws.ToString(o.Key)) // S3 writes a space as +
}

// adaptToEndpoint is an option for a client of the SDK. If the client has an endpoint of its own, it
// leaves out two habits of the SDK that the AWS command line does not have, and so not all servers expect:
//
//   - Accept-Encoding is not signed. Google's front end and other proxies change that header, and the
//     answer is SignatureDoesNotMatch (aws/aws-sdk-go-v2 issue 1816).
//   - The query has no x-id, which is not part of S3's API. Some servers refuse it (rclone issue 8373).
func adaptToEndpoint(o *s3.Options) {
	if o.BaseEndpoint == nil {
		return
	}
	o.APIOptions = append(o.APIOptions, func(stack *middleware.Stack) error {
		if err := stack.Finalize.Insert(beforeSigning, "Signing", middleware.Before); err != nil {
			return err
		}
		return stack.Finalize.Insert(afterSigning, "Signing", middleware.After)
	})
}

var (
	beforeSigning = editRequest("AdaptBeforeSigning", func(r *smithyhttp.Request) {
		r.Header.Del("Accept-Encoding")
		if query := r.URL.Query(); query.Has("x-id") {
			query.Del("x-id")
			r.URL.RawQuery = strings.ReplaceAll(query.Encode(), "+", "%20")
		}
	})
	// Without the header, net/http would ask for gzip and unpack objects that are stored compressed.
	afterSigning = editRequest("AdaptAfterSigning", func(r *smithyhttp.Request) { r.Header.Set("Accept-Encoding", "identity") })
)

func editRequest(id string, edit func(*smithyhttp.Request)) middleware.FinalizeMiddleware {
	return middleware.FinalizeMiddlewareFunc(id,
		func(ctx context.Context, in middleware.FinalizeInput, next middleware.FinalizeHandler) (middleware.FinalizeOutput, middleware.Metadata, error) {
			if r, ok := in.Request.(*smithyhttp.Request); ok {
				edit(r)
			}
			return next.HandleFinalize(ctx, in)
		})
}
