// SPDX-License-Identifier: Apache-2.0

package remote

import (
	"bytes"
	"context"
	"io"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
)

const (
	// The parts of an upload begin with partBytes, and grow by as much after each partsPerSize. The 10,000 parts
	// that S3 allows then hold 429 GiB.
	partBytes    = 8 << 20
	partsPerSize = 1000
	// abortTimeout limits the removal of the parts of an upload that has failed.
	abortTimeout = 10 * time.Second
)

// Upload replaces the object at url with what write writes, whole or not at all. It holds one part in memory.
// metadata may be nil.
func Upload(ctx context.Context, url string, metadata map[string]string, write func(io.Writer) error) error {
	bucket, key, err := splitURL(url)
	if err != nil {
		return err
	}
	u := &upload{ctx: ctx, client: clientOf(ctx), bucket: bucket, key: key, metadata: metadata}
	if err = write(u); err == nil {
		err = u.complete()
	}
	if err != nil && u.id != nil {
		u.abort()
	}
	return err
}

// upload writes one object: with one request if it is small, else in parts.
type upload struct {
	ctx         context.Context // Write has none
	client      *Client
	bucket, key string
	metadata    map[string]string

	unsent []byte
	id     *string // nil: no part was sent
	parts  []types.CompletedPart
	err    error // of the first part that has failed
}

func (u *upload) Write(p []byte) (n int, _ error) {
	for n < len(p) && u.err == nil {
		room := partBytes*(1+len(u.parts)/partsPerSize) - len(u.unsent)
		if room == 0 {
			u.err = u.sendPart()
			continue
		}
		end := min(n+room, len(p))
		u.unsent, n = append(u.unsent, p[n:end]...), end
	}
	return n, u.err
}

// call makes a request without the SDK's trailing checksum, which some compatible servers do not support. TLS or
// the signature protects the body.
func (u *upload) call(request func(*s3.Client, func(*s3.Options)) error) error {
	return u.client.call(u.ctx, "write "+scheme+u.bucket+"/"+u.key, u.bucket, func(api *s3.Client, inRegion func(*s3.Options)) error {
		return request(api, func(o *s3.Options) {
			inRegion(o)
			o.RequestChecksumCalculation = aws.RequestChecksumCalculationWhenRequired
		})
	})
}

func (u *upload) sendPart() error {
	return u.call(func(api *s3.Client, options func(*s3.Options)) error {
		if u.id == nil {
			out, err := api.CreateMultipartUpload(u.ctx, &s3.CreateMultipartUploadInput{Bucket: &u.bucket, Key: &u.key, Metadata: u.metadata}, options)
			if err != nil {
				return err
			}
			u.id = out.UploadId
		}
		number := int32(len(u.parts) + 1)
		out, err := api.UploadPart(u.ctx, &s3.UploadPartInput{Bucket: &u.bucket, Key: &u.key, UploadId: u.id, PartNumber: &number, Body: bytes.NewReader(u.unsent)}, options)
		if err == nil {
			u.parts, u.unsent = append(u.parts, types.CompletedPart{ETag: out.ETag, PartNumber: &number}), u.unsent[:0]
		}
		return err
	})
}

func (u *upload) complete() error {
	if u.err != nil {
		return u.err
	}
	if u.id == nil {
		return u.call(func(api *s3.Client, options func(*s3.Options)) error {
			_, err := api.PutObject(u.ctx, &s3.PutObjectInput{Bucket: &u.bucket, Key: &u.key, Metadata: u.metadata, Body: bytes.NewReader(u.unsent)}, options)
			return err
		})
	}
	if err := u.sendPart(); err != nil {
		return err
	}
	return u.call(func(api *s3.Client, options func(*s3.Options)) error {
		_, err := api.CompleteMultipartUpload(u.ctx, &s3.CompleteMultipartUploadInput{
			Bucket: &u.bucket, Key: &u.key, UploadId: u.id, MultipartUpload: &types.CompletedMultipartUpload{Parts: u.parts},
		}, options)
		return err
	})
}

// abort removes the parts. If that fails they stay, where no listing of objects shows them.
func (u *upload) abort() {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(u.ctx), abortTimeout)
	defer cancel()
	_ = u.call(func(api *s3.Client, options func(*s3.Options)) error {
		_, err := api.AbortMultipartUpload(ctx, &s3.AbortMultipartUploadInput{Bucket: &u.bucket, Key: &u.key, UploadId: u.id}, options)
		return err
	})
}
