// SPDX-License-Identifier: Apache-2.0

package remote

import (
	"bytes"
	"context"
	"io"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go/encoding/httpbinding"

	"github.com/volley-batch/volley/internal/data/objstore/s3store"
)

// maxCopyBytes is the size of the largest object that S3 copies in one request.
const maxCopyBytes = 5_000_000_000

// StatCurrent returns the version that an object has now. It is not for URLs that another user has chosen.
func StatCurrent(ctx context.Context, url string) (o Object, err error) {
	err = callForObject(ctx, "read", url, func(api *s3.Client, bucket, key *string, inRegion func(*s3.Options)) error {
		out, err := s3store.HeadObject(ctx, api, *bucket, *key, inRegion)
		if err == nil {
			o = Object{URL: url, Key: *key, ETag: unquoteETag(aws.ToString(out.ETag)), Size: aws.ToInt64(out.ContentLength)}
		}
		return err
	})
	return o, err
}

// ReadTail returns the last bytes of an object, or all if it has fewer, with one request.
func ReadTail(ctx context.Context, o Object, size int64) ([]byte, error) {
	var tail bytes.Buffer
	err := copyRange(ctx, clientOf(ctx), o, max(o.Size-size, 0), o.Size, &tail)
	return tail.Bytes(), err
}

// CopyObject replaces the object at url with that at from, which has this size. The server copies all but huge ones.
func CopyObject(ctx context.Context, from, url string, size int64) error {
	if size > maxCopyBytes {
		o, err := StatCurrent(ctx, from)
		if err != nil {
			return err
		}
		return Upload(ctx, url, nil, func(w io.Writer) error { return Download(ctx, o, w) })
	}
	source := httpbinding.EscapePath(strings.TrimPrefix(from, scheme), false)
	return callForObject(ctx, "write", url, func(api *s3.Client, bucket, key *string, inRegion func(*s3.Options)) error {
		_, err := api.CopyObject(ctx, &s3.CopyObjectInput{Bucket: bucket, Key: key, CopySource: &source}, inRegion)
		return err
	})
}
