// SPDX-License-Identifier: Apache-2.0

package remote

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/volley-batch/volley/internal/data/objstore"
	"github.com/volley-batch/volley/internal/data/objstore/s3store"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

const (
	// maxObjects bounds the objects of one map, as for files.
	maxObjects = 1 << 24
	// maxPattern is in bytes. Keys have at most 1024.
	maxPattern = 4096
)

// storeQuery is how the URL of a worker's --store names a server.
var storeQuery = lazyregexp.New(`\?(endpoint|region|path_style)=`)

// List returns the objects that s3://BUCKET/PATTERN matches, at least one, in the order of their keys.
// A key that exists wins over its reading as a pattern: then the one object has pattern as its URL.
// The markers that consoles make for folders are left out.
func List(ctx context.Context, pattern string) ([]Object, error) {
	bucket, key, err := splitURL(pattern)
	switch {
	case storeQuery.MatchString(pattern):
		return nil, errors.New("the URL of a map's data has no query: set AWS_ENDPOINT_URL_S3 and AWS_REGION instead")
	case err != nil:
		return nil, err
	case len(key) > maxPattern:
		return nil, fmt.Errorf("the pattern has more than %d bytes", maxPattern)
	case key == "" || strings.HasSuffix(key, "/"):
		return nil, folderError(pattern)
	}
	c := clientOf(ctx)
	var objects []Object
	if strings.ContainsAny(key, wildcards) {
		objects, err = findMatches(ctx, c, bucket, key)
	} else {
		objects, err = findKey(ctx, c, bucket, key)
	}
	if err != nil {
		return nil, err
	}
	for _, o := range objects {
		if err := checkETag(o); err != nil {
			return nil, err
		}
	}
	// Directory buckets, and servers on a file system, list in another order.
	slices.SortFunc(objects, func(a, b Object) int { return strings.Compare(a.Key, b.Key) })
	return slices.CompactFunc(objects, func(a, b Object) bool { return a.Key == b.Key }), nil
}

func checkETag(o Object) error {
	if !isSingleETag(o.ETag) {
		return fmt.Errorf("the server has no ETag for %s, so changes to it could not be noticed; upload it through S3", o.URL)
	}
	return nil
}

func isFolderMarker(o Object) bool {
	return (o.Size == 0 && strings.HasSuffix(o.Key, "_$folder$")) || strings.HasSuffix(o.Key, "/")
}

// ErrFolder is wrapped by List if a URL names a prefix of keys.
var ErrFolder = errors.New("this is a folder")

func folderError(url string) error {
	url = strings.TrimSuffix(url, "/")
	return fmt.Errorf("%w; write %q for its objects or %q to include subfolders", ErrFolder, url+"/*", url+"/**")
}

func headObject(ctx context.Context, c *Client, bucket, key string) (Object, error) {
	o := Object{URL: scheme + bucket + "/" + key, Key: key}
	err := c.callToFind(ctx, "read "+o.URL, bucket, func(api *s3.Client, inRegion func(*s3.Options)) error {
		out, err := s3store.HeadObject(ctx, api, bucket, key, inRegion)
		if err == nil {
			o.ETag, o.Size, o.Modified = unquoteETag(aws.ToString(out.ETag)), aws.ToInt64(out.ContentLength), aws.ToTime(out.LastModified)
		}
		return err
	})
	return o, err
}

// findKey finds one object without listing, which a public bucket may not allow.
func findKey(ctx context.Context, c *Client, bucket, key string) ([]Object, error) {
	o, headErr := headObject(ctx, c, bucket, key)
	if headErr == nil {
		return []Object{o}, nil
	}
	missing := errors.Is(headErr, objstore.ErrNotFound)
	if !missing && !errors.Is(headErr, objstore.ErrDenied) {
		return nil, headErr
	}
	// The answer to HEAD has no body, so it does not say what is missing.
	folder := false
	err := listPrefix(ctx, c, bucket, key+"/", false, func(Object) bool {
		folder = true
		return false
	})
	switch {
	case errors.Is(err, objstore.ErrNoBucket):
		return nil, err
	case folder:
		return nil, folderError(o.URL)
	case missing:
		return nil, fmt.Errorf("no such object in bucket %s", bucket)
	}
	return nil, headErr
}

// ErrNoMatch is wrapped by List if the bucket has nothing for a pattern.
var ErrNoMatch = errors.New("no object matches this pattern")

func findMatches(ctx context.Context, c *Client, bucket, text string) ([]Object, error) {
	p, err := parsePattern(text)
	if err != nil {
		if literal, keyErr := findKey(ctx, c, bucket, text); keyErr == nil {
			return literal, nil
		}
		return nil, err
	}
	var objects, withBraces []Object
	var other string // a key that does not match
	err = listScopes(ctx, c, bucket, p.scopes, func(o Object) bool {
		switch expanded, verbatim := p.match(o.Key); {
		case o.Key == text:
			objects, withBraces = []Object{o}, nil
			return false
		case isFolderMarker(o):
		case verbatim:
			withBraces = append(withBraces, o)
		case expanded:
			objects = append(objects, o)
		case other == "" || o.Key < other:
			other = o.Key
		}
		return max(len(objects), len(withBraces)) <= maxObjects
	})
	if errors.Is(err, objstore.ErrDenied) { // reading a key such as why?.csv needs no permission to list
		if literal, keyErr := findKey(ctx, c, bucket, text); keyErr == nil {
			return literal, nil
		}
	}
	if len(withBraces) > 0 && len(objects) <= maxObjects {
		objects = withBraces // as for files, braces are text if something matches that way
	}
	switch {
	case err != nil:
		return nil, err
	case len(objects) > maxObjects:
		return nil, fmt.Errorf("more than %d objects match", maxObjects)
	case len(objects) > 0:
		return objects, nil
	case other == "" && p.scopes[0].flat:
		// It only improves the message.
		_ = listPrefix(ctx, c, bucket, p.scopes[0].prefix, false, func(o Object) bool {
			other = o.Key
			return strings.HasSuffix(other, "/")
		})
	}
	if other == "" {
		return nil, fmt.Errorf("%w: bucket %s has no key that begins with %q", ErrNoMatch, bucket, p.scopes[0].prefix)
	}
	return nil, fmt.Errorf("%w; bucket %s has keys such as %q", ErrNoMatch, bucket, other)
}

// listScopes is listPrefix for several scopes side by side. What lies between them may be huge, or closed to the user.
func listScopes(ctx context.Context, c *Client, bucket string, scopes []scope, yield func(Object) bool) error {
	return listSideBySide(ctx, scopes, yield, func(ctx context.Context, s scope, yield func(Object) bool) error {
		err := listPrefix(ctx, c, bucket, s.prefix, s.flat, yield)
		if errors.Is(err, objstore.ErrDenied) && s.exact { // one key needs no permission to list
			var objects []Object
			objects, err = findKey(ctx, c, bucket, s.prefix)
			yieldAll(objects, yield)
		}
		if s.verbatim && (s.exact || errors.Is(err, objstore.ErrDenied)) {
			return nil
		}
		return err
	})
}
