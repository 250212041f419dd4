// SPDX-License-Identifier: Apache-2.0

package remote

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"golang.org/x/sync/errgroup"

	"github.com/volley-batch/volley/internal/data/objstore/s3store"
)

// maxListings is how many scopes of a pattern are listed at once.
const maxListings = 16

// errEnough ends all listings when the caller wants no more objects.
var errEnough = errors.New("enough objects")

// lister lists the keys of a bucket that begin with a prefix. With flat it leaves out those in subfolders.
type lister struct {
	client *Client
	bucket string
	prefix string
	flat   bool
}

// listPage is one answer of the server.
type listPage struct {
	objects []Object
	next    string // the token of the next page; empty: this is the last
}

// listPrefix calls yield for the objects whose keys begin with prefix until it returns false: one at a time, in
// no certain order, and some perhaps twice. With flat it leaves out those in subfolders.
func listPrefix(ctx context.Context, c *Client, bucket, prefix string, flat bool, yield func(Object) bool) error {
	l := lister{c, bucket, prefix, flat}
	err := listRanges(ctx, l, func(s Span) error {
		if !yieldAll(s.Objects, yield) {
			return errEnough
		}
		return nil
	})
	switch {
	case errors.Is(err, errEnough):
		return nil
	case errors.Is(err, ErrNoRanges):
		return l.listPages(ctx, yield)
	}
	return err
}

func yieldAll(objects []Object, yield func(Object) bool) bool {
	for _, o := range objects {
		if !yield(o) {
			return false
		}
	}
	return true
}

// listSideBySide calls list for all parts of a bucket, and yield for one object at a time until it returns false.
func listSideBySide[Part any](ctx context.Context, parts []Part, yield func(Object) bool, list func(context.Context, Part, func(Object) bool) error) error {
	var mu sync.Mutex
	wanted := true
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(maxListings)
	for _, part := range parts {
		group.Go(func() (err error) {
			listErr := list(ctx, part, func(o Object) bool {
				mu.Lock()
				defer mu.Unlock()
				if wanted = wanted && yield(o); !wanted {
					err = errEnough
				}
				return wanted
			})
			return errors.Join(listErr, err)
		})
	}
	if err := group.Wait(); wanted {
		return err
	}
	return nil
}

// listPages yields the objects of one page after the other.
func (l lister) listPages(ctx context.Context, yield func(Object) bool) error {
	for token := ""; ; {
		page, err := l.getPage(ctx, "", token)
		if err != nil || !yieldAll(page.objects, yield) || page.next == "" {
			return err
		}
		token = page.next
	}
}

// getPage gets one page. The first has no token, and begins after the key startAfter unless that is empty.
func (l lister) getPage(ctx context.Context, startAfter, token string) (listPage, error) {
	prefix := l.prefix
	asked := prefix
	if s3store.IsDirectoryBucket(l.bucket) {
		asked = prefix[:strings.LastIndexByte(prefix, '/')+1] // it lists only whole folders
	}
	in := &s3.ListObjectsV2Input{Bucket: &l.bucket, Prefix: &asked, EncodingType: types.EncodingTypeUrl}
	if l.flat {
		in.Delimiter = aws.String("/")
	}
	if token != "" {
		in.ContinuationToken = &token
	} else if startAfter != "" {
		in.StartAfter = &startAfter
	}
	root := scheme + l.bucket + "/"
	where := "list " + root + prefix
	var out *s3.ListObjectsV2Output
	list := func(api *s3.Client, inRegion func(*s3.Options)) (err error) {
		out, err = api.ListObjectsV2(ctx, in, inRegion, s3.WithAPIOptions(addPageReader), s3store.RequireWholeListing)
		return err
	}
	err := l.client.callToFind(ctx, where, l.bucket, list)
	if err == nil && hasAmbiguousKeys(out) {
		in.EncodingType = ""
		err = l.client.callToFind(ctx, where, l.bucket, list)
	}
	if err != nil {
		return listPage{}, err
	}
	page := listPage{objects: make([]Object, 0, len(out.Contents))}
	for _, o := range out.Contents {
		key, err := s3store.ListedKey(out, o)
		if err != nil {
			return listPage{}, fmt.Errorf("%s: %w", where, err)
		}
		if asked != prefix && !strings.HasPrefix(key, prefix) {
			continue
		}
		full := root + key
		page.objects = append(page.objects, Object{
			URL: full, Key: full[len(root):], ETag: unquoteETag(aws.ToString(o.ETag)),
			Size: aws.ToInt64(o.Size), Modified: aws.ToTime(o.LastModified),
		})
	}
	if aws.ToBool(out.IsTruncated) {
		page.next = aws.ToString(out.NextContinuationToken)
	}
	return page, nil
}

// hasAmbiguousKeys reports whether a page that was requested with encoded keys can be read in two ways. A server
// that does not say that it has encoded them may have ignored the request, or not.
func hasAmbiguousKeys(page *s3.ListObjectsV2Output) bool {
	return page.EncodingType != types.EncodingTypeUrl &&
		slices.ContainsFunc(page.Contents, func(o types.Object) bool { return strings.ContainsAny(aws.ToString(o.Key), "%+") })
}
