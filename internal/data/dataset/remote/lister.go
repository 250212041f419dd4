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

const (
	// maxListings is how many folders are listed at once.
	maxListings = 16
	// maxListedFolders bounds the folders that get a listing of their own: each costs a request, however small it is.
	maxListedFolders = 256
	// maxFolderDepth is how many levels with a single folder are passed in search of several.
	maxFolderDepth = 4
)

// errEnough ends the listings of all folders when the caller wants no more objects.
var errEnough = errors.New("enough objects")

// lister lists one bucket. The pages of a listing come one after the other, so it lists folders side by side.
type lister struct {
	client *Client
	bucket string
}

// listPage is one answer of the server.
type listPage struct {
	objects []Object
	folders []string // whole prefixes, each with its slash; only in a flat listing
	next    string   // the token of the next page; empty: this is the last
}

// listPrefix calls yield for the objects whose keys begin with prefix until it returns false: one at a time, in
// no certain order. With flat it leaves out those in subfolders.
func listPrefix(ctx context.Context, c *Client, bucket, prefix string, flat bool, yield func(Object) bool) error {
	l := lister{c, bucket}
	first, err := l.getPage(ctx, prefix, flat, "")
	if err != nil || !yieldAll(first.objects, yield) || first.next == "" {
		return err
	}
	if !flat && !s3store.IsDirectoryBucket(bucket) {
		if top, ok := l.findFolders(ctx, prefix); ok {
			return l.listFolders(ctx, top, first.objects, yield)
		}
	}
	return l.listPages(ctx, prefix, flat, first.next, yield)
}

func yieldAll(objects []Object, yield func(Object) bool) bool {
	for _, o := range objects {
		if !yield(o) {
			return false
		}
	}
	return true
}

// findFolders splits what is below prefix into several folders and the objects outside them. ok is false if
// there are too few or too many, or if the server does not tell: a plain listing then works or says why not.
func (l lister) findFolders(ctx context.Context, prefix string) (top listPage, ok bool) {
	for range maxFolderDepth {
		page, err := l.getPage(ctx, prefix, true, "")
		if err != nil || page.next != "" || len(page.folders) == 0 || len(page.folders) > maxListedFolders {
			break
		}
		top.objects, top.folders = append(top.objects, page.objects...), page.folders
		if len(top.folders) > 1 {
			return top, true
		}
		prefix = top.folders[0]
	}
	return listPage{}, false
}

// listFolders yields the objects of top and those below its folders, except the ones that were yielded already.
func (l lister) listFolders(ctx context.Context, top listPage, yielded []Object, yield func(Object) bool) error {
	known := make(map[string]bool, len(yielded))
	for _, o := range yielded {
		known[o.Key] = true
	}
	yieldNew := func(o Object) bool { return known[o.Key] || yield(o) }
	if !yieldAll(top.objects, yieldNew) {
		return nil
	}
	return listSideBySide(ctx, top.folders, yieldNew, func(ctx context.Context, folder string, yield func(Object) bool) error {
		return l.listPages(ctx, folder, false, "", yield)
	})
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

// listPages yields the objects of the page with the token, and of those after it.
func (l lister) listPages(ctx context.Context, prefix string, flat bool, token string, yield func(Object) bool) error {
	for {
		page, err := l.getPage(ctx, prefix, flat, token)
		if err != nil || !yieldAll(page.objects, yield) || page.next == "" {
			return err
		}
		token = page.next
	}
}

// getPage gets one page. The first has no token.
func (l lister) getPage(ctx context.Context, prefix string, flat bool, token string) (listPage, error) {
	asked := prefix
	if s3store.IsDirectoryBucket(l.bucket) {
		asked = prefix[:strings.LastIndexByte(prefix, '/')+1] // it lists only whole folders
	}
	in := &s3.ListObjectsV2Input{Bucket: &l.bucket, Prefix: &asked, EncodingType: types.EncodingTypeUrl}
	if flat {
		in.Delimiter = aws.String("/")
	}
	if token != "" {
		in.ContinuationToken = &token
	}
	root := scheme + l.bucket + "/"
	where := "list " + root + prefix
	var out *s3.ListObjectsV2Output
	list := func(api *s3.Client, inRegion func(*s3.Options)) (err error) {
		out, err = api.ListObjectsV2(ctx, in, inRegion, s3.WithAPIOptions(addListedDateRemover), s3store.RequireWholeListing)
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
	for _, common := range out.CommonPrefixes {
		page.folders = append(page.folders, aws.ToString(common.Prefix))
	}
	// Servers differ in whether they escape the names of folders, and a wrong guess would lose objects. So a page
	// has folders only if none of them can be read in two ways.
	for i, folder := range page.folders {
		if page.folders[i] = strings.ReplaceAll(folder, "%2F", "/"); !isPlainFolder(page.folders[i], folder, asked) {
			page.folders = nil
			break
		}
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

// isPlainFolder reports whether name, which the server has written as listed, is surely that of a folder below prefix.
// A server that escapes slashes escapes the last one too.
func isPlainFolder(name, listed, prefix string) bool {
	return !strings.ContainsAny(name, "%+") && (name == listed || !strings.Contains(listed, "/")) &&
		len(name) > len(prefix) && strings.HasPrefix(name, prefix) && strings.HasSuffix(name, "/")
}
