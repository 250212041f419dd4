// SPDX-License-Identifier: Apache-2.0

package s3store

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"iter"
	"strings"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/ratelimit"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go/middleware"

	"github.com/volley-batch/volley/internal/objstore"
)

const (
	attempts   = 5
	maxBackoff = 5 * time.Second
	// maxPut is what S3 takes in one request.
	maxPut = 5 << 30
)

// Store is a bucket, or what is below a prefix in one.
type Store struct {
	client *s3.Client
	bucket string
	prefix string // empty, or with a slash at its end
	// tls: the connection protects the body, so its SHA-256 need not be signed.
	tls bool
	// single: the server does not delete several objects in one request.
	single atomic.Bool
}

// Open finds credentials. It does not ask the server anything: see objstore.Probe.
func Open(ctx context.Context, c Config) (*Store, error) {
	options := []func(*config.LoadOptions) error{
		config.WithHTTPClient(newHTTPClient(c.Stall)),
		config.WithRetryer(newRetryer),
	}
	if c.Region != "" {
		options = append(options, config.WithRegion(c.Region))
	}
	if c.Endpoint != "" {
		// Most other servers take this for "no region".
		options = append(options, config.WithBaseEndpoint(c.Endpoint), config.WithDefaultRegion("us-east-1"))
	}
	if c.Credentials != nil {
		options = append(options, config.WithCredentialsProvider(c.Credentials))
	}
	loaded, err := config.LoadDefaultConfig(ctx, options...)
	if err != nil {
		return nil, fmt.Errorf("configure access to bucket %s: %w", c.Bucket, err)
	}
	if loaded.Region == "" {
		return nil, fmt.Errorf("the region of bucket %s is not known: set region= in its URL, or AWS_REGION", c.Bucket)
	}
	if _, err := loaded.Credentials.Retrieve(ctx); err != nil {
		return nil, fmt.Errorf("open bucket %s: %w: no credentials (%w)", c.Bucket, objstore.ErrDenied, err)
	}
	s := &Store{bucket: c.Bucket}
	if c.Prefix != "" {
		s.prefix = c.Prefix + "/"
	}
	s.client = s3.NewFromConfig(loaded, func(o *s3.Options) {
		// The environment may name an endpoint, too.
		o.UsePathStyle = c.PathStyle || c.Endpoint == "" && o.BaseEndpoint != nil
		// It would be a line on stderr for every range.
		o.DisableLogOutputChecksumValidationSkipped = true
		s.tls = !strings.HasPrefix(aws.ToString(o.BaseEndpoint), "http:")
	})
	return s, nil
}

// newRetryer tries often enough to outlast a restart, and a conflict: S3 answers 409 when
// two conditional writes meet, and wants the loser to ask again.
func newRetryer() aws.Retryer {
	return retry.NewStandard(func(o *retry.StandardOptions) {
		o.MaxAttempts, o.MaxBackoff = attempts, maxBackoff
		// The SDK's budget for all calls together is spent in a second by a hundred
		// transfers when a server restarts, and all others would fail at their first error.
		o.RateLimiter = ratelimit.None
		o.Retryables = append(o.Retryables, retry.RetryableErrorCode{Codes: map[string]struct{}{
			"ConditionalRequestConflict": {}, "OperationAborted": {},
		}})
	})
}

// Put implements objstore.Store.
func (s *Store) Put(ctx context.Context, key string, body io.ReadSeeker, cond objstore.Condition) (objstore.Object, error) {
	if err := errors.Join(objstore.CheckKey(key), cond.Check()); err != nil {
		return objstore.Object{}, err
	}
	size, sum, err := measure(ctx, body)
	if err != nil {
		return objstore.Object{}, s.fail("put", key, err)
	}
	if size > maxPut {
		return objstore.Object{}, s.fail("put", key, fmt.Errorf("%w: %d bytes are more than the 5 GiB of one request", objstore.ErrUnsupported, size))
	}
	in := &s3.PutObjectInput{
		Bucket: &s.bucket, Key: aws.String(s.prefix + key), Body: body, ContentLength: &size, ChecksumCRC32C: &sum,
	}
	if cond.Absent {
		in.IfNoneMatch = aws.String("*")
	}
	if cond.Tag != "" {
		in.IfMatch = &cond.Tag
	}
	sign := s.unsigned
	if b, ok := body.(objstore.Digested); ok && !s.tls {
		sign = signed(b.SHA256)
	}
	out, err := s.client.PutObject(ctx, in, sign)
	if err != nil {
		err = s.fail("put", key, err)
		if cond.Tag != "" && errors.Is(err, objstore.ErrNotFound) {
			err = s.fail("put", key, fmt.Errorf("%w: it is gone", objstore.ErrCondition))
		}
		return objstore.Object{}, err
	}
	return objstore.Object{Key: key, Size: size, Tag: aws.ToString(out.ETag)}, nil
}

// measure computes a body's size and base64 CRC32C, and rewinds it. Otherwise the SDK would send the
// checksum as a trailer, in an encoding that some compatible servers do not support.
func measure(ctx context.Context, body io.ReadSeeker) (int64, string, error) {
	if _, err := body.Seek(0, io.SeekStart); err != nil {
		return 0, "", err
	}
	sum := crc32.New(crc32.MakeTable(crc32.Castagnoli))
	size, err := io.Copy(sum, body)
	if err != nil {
		return 0, "", err
	}
	if _, err := body.Seek(0, io.SeekStart); err != nil {
		return 0, "", err
	}
	return size, base64.StdEncoding.EncodeToString(binary.BigEndian.AppendUint32(nil, sum.Sum32())), ctx.Err()
}

// unsigned skips the SHA-256 of the body where TLS protects it; hashing is most of an upload's CPU
// time.
func (s *Store) unsigned(o *s3.Options) {
	if s.tls {
		o.APIOptions = append(o.APIOptions, v4.SwapComputePayloadSHA256ForUnsignedPayloadMiddleware)
	}
}

// signed gives the SDK a body's SHA-256, so that it does not compute it again.
func signed(sum [sha256.Size]byte) func(*s3.Options) {
	known := middleware.InitializeMiddlewareFunc("KnownPayloadHash",
		func(ctx context.Context, in middleware.InitializeInput, next middleware.InitializeHandler) (middleware.InitializeOutput, middleware.Metadata, error) {
			return next.HandleInitialize(v4.SetPayloadHash(ctx, hex.EncodeToString(sum[:])), in)
		})
	return func(o *s3.Options) {
		o.APIOptions = append(o.APIOptions, func(stack *middleware.Stack) error {
			return stack.Initialize.Add(known, middleware.Before)
		})
	}
}

// List implements objstore.Store.
func (s *Store) List(ctx context.Context, prefix string) iter.Seq2[objstore.Object, error] {
	return func(yield func(objstore.Object, error) bool) {
		if err := objstore.CheckPrefix(prefix); err != nil {
			yield(objstore.Object{}, err)
			return
		}
		pages := s3.NewListObjectsV2Paginator(s.client, &s3.ListObjectsV2Input{Bucket: &s.bucket, Prefix: aws.String(s.prefix + prefix)})
		for pages.HasMorePages() {
			page, err := pages.NextPage(ctx)
			if err != nil {
				yield(objstore.Object{}, s.fail("list", prefix, err))
				return
			}
			for _, o := range page.Contents {
				key := strings.TrimPrefix(aws.ToString(o.Key), s.prefix)
				if objstore.CheckKey(key) != nil {
					continue // consoles make "folders", objects whose keys end in a slash
				}
				if !yield(objstore.Object{Key: key, Size: aws.ToInt64(o.Size), Changed: aws.ToTime(o.LastModified)}, nil) {
					return
				}
			}
		}
	}
}
