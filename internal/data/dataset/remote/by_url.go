// SPDX-License-Identifier: Apache-2.0

package remote

import (
	"context"
	"errors"
	"io"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/volley-batch/volley/internal/data/objstore/s3store"
)

// CheckURL refuses what is not s3://BUCKET or s3://BUCKET/KEY.
func CheckURL(url string) error {
	if storeQuery.MatchString(url) {
		return errors.New("this URL takes no query: set AWS_ENDPOINT_URL_S3 and AWS_REGION instead")
	}
	_, _, err := splitURL(url)
	return err
}

// ListFolder returns the objects directly in a folder, in no order.
func ListFolder(ctx context.Context, url string) (objects []Object, _ error) {
	bucket, prefix, err := splitURL(strings.TrimSuffix(url, "/") + "/")
	if err != nil {
		return nil, err
	}
	err = listPrefix(ctx, clientOf(ctx), bucket, prefix, true, func(o Object) bool {
		if !strings.HasSuffix(o.Key, "/") {
			objects = append(objects, o)
		}
		return true
	})
	return objects, err
}

// WalkFolder calls visit with each object below a folder, in no order, until it returns an error.
func WalkFolder(ctx context.Context, url string, visit func(Object) error) error {
	bucket, prefix, err := splitURL(strings.TrimSuffix(url, "/") + "/")
	if err != nil {
		return err
	}
	var visitErr error
	err = listPrefix(ctx, clientOf(ctx), bucket, prefix, false, func(o Object) bool {
		visitErr = visit(o)
		return visitErr == nil
	})
	return errors.Join(err, visitErr)
}

// OpenCurrent reads whatever version an object has now. It is not for URLs that another user has chosen.
func OpenCurrent(ctx context.Context, url string) (body io.ReadCloser, err error) {
	err = callForObject(ctx, "read", url, func(api *s3.Client, bucket, key *string, inRegion func(*s3.Options)) error {
		out, err := api.GetObject(ctx, &s3.GetObjectInput{Bucket: bucket, Key: key}, inRegion)
		if err == nil {
			body = out.Body
		}
		return err
	})
	return body, err
}

// Metadata returns what was given to Upload.
func Metadata(ctx context.Context, url string) (metadata map[string]string, err error) {
	err = callForObject(ctx, "read", url, func(api *s3.Client, bucket, key *string, inRegion func(*s3.Options)) error {
		out, err := s3store.HeadObject(ctx, api, *bucket, *key, inRegion)
		if err == nil {
			metadata = out.Metadata
		}
		return err
	})
	return metadata, err
}

// Remove deletes an object.
func Remove(ctx context.Context, url string) error {
	return callForObject(ctx, "remove", url, func(api *s3.Client, bucket, key *string, inRegion func(*s3.Options)) error {
		_, err := api.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: bucket, Key: key}, inRegion)
		return err
	})
}

func callForObject(ctx context.Context, verb, url string, request func(api *s3.Client, bucket, key *string, inRegion func(*s3.Options)) error) error {
	bucket, key, err := splitURL(url)
	if err != nil {
		return err
	}
	return clientOf(ctx).call(ctx, verb+" "+url, bucket, func(api *s3.Client, inRegion func(*s3.Options)) error {
		return request(api, &bucket, &key, inRegion)
	})
}
