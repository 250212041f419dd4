// SPDX-License-Identifier: Apache-2.0

package s3store

import (
	"context"
	"errors"
	"net/http"
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/aws/smithy-go"

	"github.com/volley-batch/volley/internal/objstore"
)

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
	if len(keys) == 1 || s.single.Load() {
		return s.deleteEach(ctx, keys)
	}
	objects := make([]types.ObjectIdentifier, len(keys))
	for i, key := range keys {
		objects[i].Key = aws.String(s.prefix + key)
	}
	out, err := s.client.DeleteObjects(ctx, &s3.DeleteObjectsInput{
		Bucket: &s.bucket, Delete: &types.Delete{Objects: objects, Quiet: aws.Bool(true)},
	})
	if err != nil {
		// Google's does not know the request, and older servers want an MD5 with it, which
		// the SDK no longer sends.
		if slices.Contains([]int{http.StatusBadRequest, http.StatusMethodNotAllowed, http.StatusNotImplemented}, status(err)) {
			s.single.Store(true)
			return s.deleteEach(ctx, keys)
		}
		return s.fail("delete", keys[0], err)
	}
	for _, e := range out.Errors {
		err := s.fail("delete", aws.ToString(e.Key)[len(s.prefix):], &smithy.GenericAPIError{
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
		_, err := s.client.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: &s.bucket, Key: aws.String(s.prefix + key)})
		if err == nil {
			continue
		}
		if err := s.fail("delete", key, err); !errors.Is(err, objstore.ErrNotFound) {
			return err
		}
	}
	return nil
}
