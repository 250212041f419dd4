// SPDX-License-Identifier: Apache-2.0

package s3store

import (
	"bytes"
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
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/aws/smithy-go"
	"github.com/aws/smithy-go/middleware"

	"github.com/volley-batch/volley/internal/data/objstore"
)

// maxPut is what S3 takes in one request.
const maxPut = 5 << 30

// Store is a bucket, or what is below a prefix in one.
type Store struct {
	client *Client
	bucket string
	prefix string // empty, or with a slash at its end
	// tls: the connection protects the body, so its SHA-256 need not be signed.
	tls bool
	// noChecksum: the profile says that the server takes none with an object.
	noChecksum bool
	// noBatchDelete: the server does not delete several objects in one request.
	noBatchDelete atomic.Bool
}

// Open finds credentials, and refuses directory buckets and Google Cloud Storage. It does not ask the
// server anything: see objstore.Probe.
func Open(ctx context.Context, c Config) (*Store, error) {
	s := &Store{bucket: c.Bucket, client: NewClient(func(ctx context.Context, refused *Session) (*Session, error) {
		session, err := NewSession(ctx, c, nil)
		if err == nil && refused != nil && session.Settings.Endpoint != refused.Settings.Endpoint {
			return refused, nil // a store stays where its objects are
		}
		return session, err
	})}
	if c.Prefix != "" {
		s.prefix = c.Prefix + "/"
	}
	session, err := s.client.Session(ctx)
	if err == nil {
		err = checkUsableAsStore(c.Bucket, session.Settings.Endpoint)
	}
	if err != nil {
		return nil, fmt.Errorf("open bucket %s: %w", c.Bucket, err)
	}
	if !session.Signed() && session.Settings.Endpoint == "" { // a private server may need none
		return nil, fmt.Errorf("open bucket %s: %w: %s", c.Bucket, objstore.ErrDenied, session.credentials)
	}
	s.tls = !strings.HasPrefix(session.Settings.Endpoint, "http:")
	s.noChecksum = session.API.Options().RequestChecksumCalculation == aws.RequestChecksumCalculationWhenRequired
	return s, nil
}

// sendOperation sends a method of the SDK's client, such as (*s3.Client).GetObject, to the store's bucket.
func sendOperation[In, Out any](ctx context.Context, s *Store, operation func(*s3.Client, context.Context, In, ...func(*s3.Options)) (Out, error), in In, options ...func(*s3.Options)) (out Out, err error) {
	err = s.client.Send(ctx, s.bucket, func(api *s3.Client, inRegion func(*s3.Options)) (err error) {
		out, err = operation(api, ctx, in, append(options, inRegion)...)
		return err
	})
	return out, err
}

// Put implements objstore.Store.
func (s *Store) Put(ctx context.Context, key string, body io.ReadSeeker, cond objstore.Condition) (objstore.Object, error) {
	if err := errors.Join(objstore.CheckKey(key), cond.Check()); err != nil {
		return objstore.Object{}, err
	}
	size, sum, err := sizeAndChecksum(ctx, body)
	if err != nil {
		return objstore.Object{}, s.wrapError("put", key, err)
	}
	if size > maxPut {
		return objstore.Object{}, s.wrapError("put", key, fmt.Errorf("%w: %d bytes are more than the 5 GiB of one request", objstore.ErrUnsupported, size))
	}
	in := &s3.PutObjectInput{
		Bucket: &s.bucket, Key: aws.String(s.prefix + key), Body: body, ContentLength: &size, ChecksumCRC32C: &sum,
	}
	if s.noChecksum {
		in.ChecksumCRC32C = nil
	}
	if cond.Absent {
		in.IfNoneMatch = aws.String("*")
	}
	if cond.Tag != "" {
		in.IfMatch = &cond.Tag
	}
	sign := s.skipPayloadHash
	if b, ok := body.(objstore.Digested); ok && !s.tls {
		sign = withPayloadHash(b.SHA256)
	}
	var out *s3.PutObjectOutput
	err = s.client.Send(ctx, s.bucket, func(api *s3.Client, inRegion func(*s3.Options)) (err error) {
		if _, err = body.Seek(0, io.SeekStart); err == nil {
			out, err = api.PutObject(ctx, in, sign, inRegion)
		}
		return err
	})
	if err != nil {
		err = s.wrapError("put", key, err)
		if cond.Tag != "" && errors.Is(err, objstore.ErrNotFound) {
			err = s.wrapError("put", key, fmt.Errorf("%w: it is gone", objstore.ErrCondition))
		}
		return objstore.Object{}, err
	}
	return objstore.Object{Key: key, Size: size, Tag: aws.ToString(out.ETag)}, nil
}

// sizeAndChecksum computes a body's size and base64 CRC32C. Otherwise the SDK would send the
// checksum as a trailer, in an encoding that some compatible servers do not support.
func sizeAndChecksum(ctx context.Context, body io.ReadSeeker) (int64, string, error) {
	if _, err := body.Seek(0, io.SeekStart); err != nil {
		return 0, "", err
	}
	sum := crc32.New(crc32.MakeTable(crc32.Castagnoli))
	size, err := io.Copy(sum, body)
	if err != nil {
		return 0, "", err
	}
	return size, base64.StdEncoding.EncodeToString(binary.BigEndian.AppendUint32(nil, sum.Sum32())), ctx.Err()
}

// skipPayloadHash skips the SHA-256 of the body where TLS protects it; hashing is most of an upload's CPU
// time.
func (s *Store) skipPayloadHash(o *s3.Options) {
	if s.tls {
		o.APIOptions = append(o.APIOptions, v4.SwapComputePayloadSHA256ForUnsignedPayloadMiddleware)
	}
}

// withPayloadHash gives the SDK a body's SHA-256, so that it does not compute it again.
func withPayloadHash(sum [sha256.Size]byte) func(*s3.Options) {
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
		in := &s3.ListObjectsV2Input{Bucket: &s.bucket, Prefix: aws.String(s.prefix + prefix), EncodingType: types.EncodingTypeUrl}
		for more := true; more; {
			page, err := sendOperation(ctx, s, (*s3.Client).ListObjectsV2, in, RequireWholeListing)
			if err != nil {
				yield(objstore.Object{}, s.wrapError("list", prefix, err))
				return
			}
			more, in.ContinuationToken = aws.ToBool(page.IsTruncated), page.NextContinuationToken
			for _, o := range page.Contents {
				key, err := ListedKey(page, o)
				if key = strings.TrimPrefix(key, s.prefix); err != nil || objstore.CheckKey(key) != nil {
					continue // somebody else's, such as the "folders" of consoles, whose keys end in a slash
				}
				if !yield(objstore.Object{Key: key, Size: aws.ToInt64(o.Size), Changed: aws.ToTime(o.LastModified)}, nil) {
					return
				}
			}
		}
	}
}

// Get implements objstore.Store.
func (s *Store) Get(ctx context.Context, key string, offset, n int64) (io.ReadCloser, objstore.Object, error) {
	if err := objstore.CheckRange(key, offset); err != nil {
		return nil, objstore.Object{}, err
	}
	if n == 0 {
		return s.getEmptyRange(ctx, key)
	}
	out, size, err := s.getRange(ctx, key, offset, n, "")
	if httpStatus(err) == http.StatusRequestedRangeNotSatisfiable {
		return s.getEmptyRange(ctx, key) // the offset is at the end, or beyond it
	}
	if err != nil {
		return nil, objstore.Object{}, s.wrapError("get", key, err)
	}
	obj := objstore.Object{Key: key, Size: size, Changed: aws.ToTime(out.LastModified)}
	if offset == 0 && n < 0 {
		obj.Tag = aws.ToString(out.ETag)
	}
	b := &body{ctx: ctx, store: s, key: key, tag: aws.ToString(out.ETag), src: out.Body, next: offset, resumesLeft: maxResumes}
	b.end = offset + aws.ToInt64(out.ContentLength)
	return b, obj, nil
}

// getEmptyRange serves a zero-length range, which S3 cannot express, with a HEAD request.
func (s *Store) getEmptyRange(ctx context.Context, key string) (io.ReadCloser, objstore.Object, error) {
	var out *s3.HeadObjectOutput
	err := s.client.Send(ctx, s.bucket, func(api *s3.Client, inRegion func(*s3.Options)) (err error) {
		out, err = HeadObject(ctx, api, s.bucket, s.prefix+key, inRegion)
		return err
	})
	if err != nil {
		return nil, objstore.Object{}, s.wrapError("get", key, err)
	}
	obj := objstore.Object{Key: key, Size: aws.ToInt64(out.ContentLength), Changed: aws.ToTime(out.LastModified)}
	return io.NopCloser(bytes.NewReader(nil)), obj, nil
}

// getRange asks for a range, of the object with a tag if there is one, and checks that the
// answer is that range. It returns the size of the whole object.
func (s *Store) getRange(ctx context.Context, key string, offset, n int64, tag string) (*s3.GetObjectOutput, int64, error) {
	in := &s3.GetObjectInput{Bucket: &s.bucket, Key: aws.String(s.prefix + key)}
	if tag != "" {
		in.IfMatch = &tag
	}
	switch {
	case n > 0:
		in.Range = aws.String(fmt.Sprintf("bytes=%d-%d", offset, offset+n-1))
	case offset > 0:
		in.Range = aws.String(fmt.Sprintf("bytes=%d-", offset))
	}
	out, err := sendOperation(ctx, s, (*s3.Client).GetObject, in, func(o *s3.Options) {
		if in.Range != nil {
			// Some servers send the checksum of the whole object with a part of it.
			o.ResponseChecksumValidation = aws.ResponseChecksumValidationWhenRequired
		}
	})
	if err != nil {
		return nil, 0, err
	}
	got := aws.ToInt64(out.ContentLength)
	if in.Range == nil || got == 0 {
		return out, got, nil
	}
	size, err := checkRange(aws.ToString(out.ContentRange), offset, n, got)
	if err != nil {
		out.Body.Close()
		return nil, 0, err
	}
	return out, size, nil
}

// checkRange reads the header "bytes FIRST-LAST/SIZE", and returns the size.
func checkRange(header string, offset, n, got int64) (int64, error) {
	_, text, _ := strings.Cut(header, "/")
	size, err := strconv.ParseInt(text, 10, 64)
	if err != nil || !strings.HasPrefix(header, fmt.Sprintf("bytes %d-", offset)) {
		return 0, fmt.Errorf("%w: asked for a range, it has sent %d bytes from %q", objstore.ErrUnsupported, got, header)
	}
	want := size - offset
	if n > 0 {
		want = min(want, n)
	}
	if got != want {
		return 0, fmt.Errorf("asked for %d bytes from %d, the server has sent %d", want, offset, got)
	}
	return size, nil
}

// maxDelete is how many objects S3 deletes in one request.
const maxDelete = 1000

// Delete implements objstore.Store.
func (s *Store) Delete(ctx context.Context, keys ...string) error {
	for _, key := range keys {
		if err := objstore.CheckKey(key); err != nil {
			return err
		}
	}
	for batch := range slices.Chunk(keys, maxDelete) {
		if err := s.deleteBatch(ctx, batch); err != nil {
			return err
		}
	}
	return nil
}

func (s *Store) deleteBatch(ctx context.Context, keys []string) error {
	if len(keys) == 1 || s.noBatchDelete.Load() {
		return s.deleteEach(ctx, keys)
	}
	objects := make([]types.ObjectIdentifier, len(keys))
	for i, key := range keys {
		objects[i].Key = aws.String(s.prefix + key)
	}
	out, err := sendOperation(ctx, s, (*s3.Client).DeleteObjects, &s3.DeleteObjectsInput{
		Bucket: &s.bucket, Delete: &types.Delete{Objects: objects, Quiet: aws.Bool(true)},
	})
	if err != nil {
		// Some servers do not know the request, and older ones want an MD5 with it, which
		// the SDK no longer sends.
		if slices.Contains([]int{http.StatusBadRequest, http.StatusMethodNotAllowed, http.StatusNotImplemented}, httpStatus(err)) {
			s.noBatchDelete.Store(true)
			return s.deleteEach(ctx, keys)
		}
		return s.wrapError("delete", keys[0], err)
	}
	for _, e := range out.Errors {
		err := s.wrapError("delete", strings.TrimPrefix(aws.ToString(e.Key), s.prefix), &smithy.GenericAPIError{
			Code: aws.ToString(e.Code), Message: aws.ToString(e.Message),
		})
		if !errors.Is(err, objstore.ErrNotFound) {
			return err
		}
	}
	return nil
}

func (s *Store) deleteEach(ctx context.Context, keys []string) error {
	for _, key := range keys {
		_, err := sendOperation(ctx, s, (*s3.Client).DeleteObject, &s3.DeleteObjectInput{Bucket: &s.bucket, Key: aws.String(s.prefix + key)})
		if err == nil {
			continue
		}
		if err := s.wrapError("delete", key, err); !errors.Is(err, objstore.ErrNotFound) {
			return err
		}
	}
	return nil
}

// wrapError wraps an error with the operation, the object and the kind of error.
func (s *Store) wrapError(op, key string, err error) error {
	return s.client.Explain(fmt.Sprintf("%s s3://%s/%s%s", op, s.bucket, s.prefix, key), s.bucket, err)
}
