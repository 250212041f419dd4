// SPDX-License-Identifier: Apache-2.0

package remote

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"

	"github.com/aws/aws-sdk-go-v2/aws"
	awsmiddleware "github.com/aws/aws-sdk-go-v2/aws/middleware"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/volley-batch/volley/internal/data/objstore"
)

// maxResumes is how often in a row a download is resumed without getting further.
const maxResumes = 5

var copyBuffers = sync.Pool{New: func() any { return new([128 << 10]byte) }}

// Download writes exactly o.Size bytes to w, or fails.
func Download(ctx context.Context, o Object, w io.Writer) error {
	return copyRange(ctx, clientOf(ctx), o, 0, o.Size, w)
}

// CopyRange writes the bytes of o from offset up to end, with one request.
func CopyRange(ctx context.Context, o Object, offset, end int64, w io.Writer) error {
	return copyRange(ctx, clientOf(ctx), o, offset, end, w)
}

// copyRange writes the bytes of o from offset up to end.
func copyRange(ctx context.Context, c *Client, o Object, offset, end int64, w io.Writer) error {
	buf := copyBuffers.Get().(*[128 << 10]byte)
	defer copyBuffers.Put(buf)
	var whole *checksumReader // of the first answer, since one with a range has no checksum
	for resumes := 0; ; resumes++ {
		body, err := getRange(ctx, c, o, offset, end)
		if err != nil {
			return err
		}
		if checked, ok := body.(*checksumReader); ok {
			whole = checked
		} else if whole != nil {
			whole.ReadCloser, body = body, whole
		}
		var readErr, writeErr error
		for readErr == nil && writeErr == nil {
			var n int
			n, readErr = body.Read(buf[:])
			if offset += int64(n); offset > end {
				body.Close()
				return fmt.Errorf("read %s: %w", o.URL, ErrSize)
			}
			if n > 0 {
				resumes = 0
				_, writeErr = w.Write(buf[:n])
			}
		}
		body.Close()
		switch {
		case writeErr != nil:
			return fmt.Errorf("store %s: %w", o.URL, writeErr)
		case offset == end && errors.Is(readErr, io.EOF):
			return nil
		case strings.Contains(readErr.Error(), checksumMismatch): // the SDK's error has no exported type
			return fmt.Errorf("read %s: %w: %w", o.URL, ErrChecksum, readErr)
		case offset == end || resumes == maxResumes || ctx.Err() != nil:
			return fmt.Errorf("read %s at byte %d: %w", o.URL, offset, readErr)
		}
	}
}

// getRange requests a range of the listed version, and checks that the answer is that: not every server
// honours conditions and ranges.
func getRange(ctx context.Context, c *Client, o Object, offset, end int64) (io.ReadCloser, error) {
	bucket, key, err := splitURL(o.URL)
	if err != nil {
		return nil, err
	}
	if !isSingleETag(o.ETag) {
		return nil, fmt.Errorf("read %s: %q is not the ETag of an object", o.URL, o.ETag)
	}
	whole := offset == 0 && end == o.Size
	if whole {
		if body := c.direct.get(ctx, bucket, key, o); body != nil {
			return body, nil
		}
	}
	in := &s3.GetObjectInput{Bucket: &bucket, Key: &key, IfMatch: aws.String(`"` + o.ETag + `"`)}
	wantRange := ""
	if !whole {
		in.Range = aws.String(fmt.Sprintf("bytes=%d-%d", offset, end-1))
		wantRange = fmt.Sprintf("bytes %d-%d/", offset, end-1)
	}
	var out *s3.GetObjectOutput
	err = c.sendRead(WithWaitForServer(ctx), bucket, func(api *s3.Client, inRegion func(*s3.Options)) (err error) {
		out, err = api.GetObject(ctx, in, inRegion, func(o *s3.Options) {
			if in.Range != nil {
				// Some servers send the checksum of the whole object with a part of it.
				o.ResponseChecksumValidation = aws.ResponseChecksumValidationWhenRequired
			}
		})
		if err == nil && whole {
			c.direct.learn(api, bucket, key, out)
		}
		return err
	})
	if err == nil {
		c.readable.Store(bucket, key)
	}
	alone := c.failsAlone(ctx, err, bucket, key)
	err = c.explain(ctx, "read "+o.URL, bucket, err)
	switch {
	case errors.Is(err, objstore.ErrNotFound):
		return nil, fmt.Errorf("read %s: %w", o.URL, ErrVanished)
	case errors.Is(err, objstore.ErrCondition):
		return nil, fmt.Errorf("read %s: %w", o.URL, ErrChanged)
	case alone != nil:
		return nil, fmt.Errorf("%w: %w", err, alone)
	case err != nil:
		return nil, err
	case unquoteETag(aws.ToString(out.ETag)) != o.ETag:
		err = ErrChanged
	case !strings.HasPrefix(aws.ToString(out.ContentRange), wantRange):
		err = errors.New("the server does not send parts of objects")
	case out.ContentLength != nil && *out.ContentLength != end-offset:
		err = fmt.Errorf("the server sends %d bytes instead of %d: %w", *out.ContentLength, end-offset, ErrSize)
	default:
		if answer, ok := awsmiddleware.GetRawResponse(out.ResultMetadata).(*smithyhttp.Response); ok && whole {
			// The SDK checks it too, but only if the connection holds to the end.
			answer.Body = out.Body
			out.Body, _ = verifyChecksum(answer.Response)
		}
		return out.Body, nil
	}
	out.Body.Close()
	return nil, fmt.Errorf("read %s: %w", o.URL, err)
}
