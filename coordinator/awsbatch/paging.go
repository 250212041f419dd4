// SPDX-License-Identifier: Apache-2.0

package awsbatch

import (
	"encoding/base64"
	"slices"
	"strings"
)

// maxPageSize is the default and the largest size of a page, in all listings but that of jobs.
const maxPageSize = 100

// tokenPrefix tells our tokens from other text that happens to be base64.
const tokenPrefix = "after:"

// pageRequest is embedded in the request of an operation that has a paginator.
type pageRequest struct {
	MaxResults *int   `json:"maxResults"`
	NextToken  string `json:"nextToken"`
}

// pageByKey returns one page of items, which must be sorted by their unique key, and the token of the next
// page, or "" after the last. The page is never nil. A token holds a key and not a position, so
// nothing is skipped or repeated when items come and go between two calls.
func pageByKey[T any](items []T, key func(T) string, r pageRequest) (page []T, nextToken string, err error) {
	size := maxPageSize
	if r.MaxResults != nil {
		if size = *r.MaxResults; size < 1 || size > maxPageSize {
			return nil, "", clientError("maxResults is %d: it must be between 1 and %d", size, maxPageSize)
		}
	}
	if r.NextToken != "" {
		after, ok := keyOfPageToken(r.NextToken)
		if !ok {
			return nil, "", clientError("Invalid nextToken: start again without one")
		}
		i, found := slices.BinarySearchFunc(items, after, func(item T, after string) int { return strings.Compare(key(item), after) })
		if found {
			i++
		}
		items = items[i:]
	}
	if len(items) > size {
		items = items[:size]
		nextToken = pageTokenAfter(key(items[size-1]))
	}
	return append([]T{}, items...), nextToken, nil
}

func pageTokenAfter(key string) string {
	return base64.RawURLEncoding.EncodeToString([]byte(tokenPrefix + key))
}

// keyOfPageToken is the reverse of pageTokenAfter.
func keyOfPageToken(token string) (key string, ok bool) {
	text, err := base64.RawURLEncoding.DecodeString(token)
	key, ok = strings.CutPrefix(string(text), tokenPrefix)
	return key, ok && err == nil
}
