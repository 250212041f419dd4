// SPDX-License-Identifier: Apache-2.0

package remote

import (
	"context"
	"errors"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/volley-batch/volley/internal/data/objstore"
)

const (
	// minListedKeys is how many wanted keys with a common prefix are worth a listing.
	minListedKeys = 16
	// A listing is given up after a page, and listedPerKey objects for each wanted key. Its pages come one after the
	// other, and take as long as parallelHeads requests for single objects would.
	listedPage    = 1000
	listedPerKey  = 10
	parallelHeads = 64
)

// Why LookUp has no object for a URL.
var (
	errNoObject   = errors.New("no such object")
	errDenied     = errors.New("no such object, or access to it is denied")
	errNoETag     = errors.New("the server has no ETag for this object; upload it through S3")
	errNotOneFile = errors.New("this is a folder")
)

// Lookup is the present version of an object, or else the Problem that concerns this object alone.
type Lookup struct {
	Object
	Problem error
}

// wantedKey is an object that LookUp has yet to find.
type wantedKey struct {
	bucket, key string
	result      *Lookup
	isSettled   bool
}

// LookUp finds the objects with some different URLs, which are no patterns. Where they are a good part of a prefix
// it lists that, and for the others it asks one by one.
func LookUp(ctx context.Context, urls []string) ([]Lookup, error) {
	results := make([]Lookup, len(urls))
	var wanted []*wantedKey
	for i, url := range urls {
		bucket, key, err := splitURL(url)
		switch {
		case err != nil:
			results[i].Problem = err
		case key == "" || strings.HasSuffix(key, "/"):
			results[i].Problem = errNotOneFile
		default:
			wanted = append(wanted, &wantedKey{bucket: bucket, key: key, result: &results[i]})
		}
	}
	c := clientOf(ctx)
	listGroups(ctx, c, wanted, false)
	listGroups(ctx, c, wanted, true)
	heads, headCtx := errgroup.WithContext(ctx)
	heads.SetLimit(parallelHeads)
	for _, w := range wanted {
		if !w.isSettled && headCtx.Err() == nil {
			heads.Go(func() error { return w.askServer(headCtx, c) })
		}
	}
	if err := heads.Wait(); err != nil {
		return nil, err
	}
	return results, ctx.Err()
}

// listGroups lists for the keys of each bucket, or of each folder, that are not settled.
func listGroups(ctx context.Context, c *Client, wanted []*wantedKey, byFolder bool) {
	groups := map[[2]string][]*wantedKey{}
	for _, w := range wanted {
		group := [2]string{w.bucket}
		if byFolder {
			group[1] = w.key[:strings.LastIndexByte(w.key, '/')+1]
		}
		if !w.isSettled {
			groups[group] = append(groups[group], w)
		}
	}
	var listings errgroup.Group
	listings.SetLimit(maxListings)
	for _, keys := range groups {
		prefix, isOneFolder := commonPrefix(keys)
		if len(keys) >= minListedKeys && isOneFolder == byFolder {
			listings.Go(func() error {
				settleByListing(ctx, c, keys, prefix, byFolder)
				return nil
			})
		}
	}
	_ = listings.Wait() // they return nil
}

// commonPrefix returns what all keys begin with, without a part of a character.
func commonPrefix(keys []*wantedKey) (prefix string, isOneFolder bool) {
	prefix = keys[0].key
	for _, w := range keys {
		for !strings.HasPrefix(w.key, prefix) {
			prefix = prefix[:len(prefix)-1]
		}
	}
	isOneFolder = true
	for _, w := range keys {
		isOneFolder = isOneFolder && !strings.Contains(w.key[len(prefix):], "/")
	}
	return strings.ToValidUTF8(prefix, ""), isOneFolder
}

// settleByListing leaves the keys unsettled that it has not met before a listing has failed or become too long.
func settleByListing(ctx context.Context, c *Client, keys []*wantedKey, prefix string, flat bool) {
	left := make(map[string]*wantedKey, len(keys))
	for _, w := range keys {
		left[w.key] = w
	}
	budget := listedPage + listedPerKey*len(keys)
	err := listPrefix(ctx, c, keys[0].bucket, prefix, flat, func(o Object) bool {
		if w := left[o.Key]; w != nil {
			w.settle(o, nil)
			delete(left, o.Key)
		}
		budget--
		return budget > 0 && len(left) > 0
	})
	if err != nil || budget <= 0 {
		return
	}
	for _, w := range left {
		w.settle(Object{}, errNoObject)
	}
}

func (w *wantedKey) askServer(ctx context.Context, c *Client) error {
	o, err := headObject(ctx, c, w.bucket, w.key)
	switch {
	case err == nil:
		w.settle(o, nil)
	case errors.Is(err, objstore.ErrNotFound), errors.Is(err, objstore.ErrNoBucket):
		w.settle(o, errNoObject)
	case errors.Is(err, objstore.ErrDenied): // also the answer for a missing key, to one who may not list
		w.settle(o, errDenied)
	default:
		return err
	}
	return nil
}

func (w *wantedKey) settle(o Object, problem error) {
	if problem == nil && !isSingleETag(o.ETag) {
		problem = errNoETag
	}
	*w.result = Lookup{o, problem}
	w.isSettled = true
}
