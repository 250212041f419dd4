// SPDX-License-Identifier: Apache-2.0

package remote

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// listingServer lists keys in pages of ten, in the order that they have.
type listingServer struct {
	keys []string
	// ignoresStartAfter is true of some gateways.
	ignoresStartAfter bool
}

func (s listingServer) serve(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	prefix := query.Get("prefix")
	var entries []string
	at, _ := strconv.Atoi(query.Get("continuation-token"))
	for ; at < len(s.keys) && len(entries) < 10; at++ {
		key := s.keys[at]
		rest, ok := strings.CutPrefix(key, prefix)
		folder, _, isBelow := strings.Cut(rest, "/")
		switch {
		case !ok, key <= query.Get("start-after") && !s.ignoresStartAfter:
		case isBelow && query.Has("delimiter"):
			entries = slices.Compact(append(entries, "<CommonPrefixes><Prefix>"+url.QueryEscape(prefix+folder+"/")+"</Prefix></CommonPrefixes>"))
		default:
			entries = append(entries, "<Contents><Key>"+url.QueryEscape(key)+`</Key><ETag>"tag"</ETag><Size>1</Size></Contents>`)
		}
	}
	more := ""
	if at < len(s.keys) {
		more = fmt.Sprintf("<IsTruncated>true</IsTruncated><NextContinuationToken>%d</NextContinuationToken>", at)
	}
	_, _ = fmt.Fprint(w, "<ListBucketResult><EncodingType>url</EncodingType>", more, strings.Join(entries, ""), "</ListBucketResult>")
}

func makeKeys(name func(n int) string) (keys []string) {
	for n := range 600 {
		keys = append(keys, "d/"+name(n))
	}
	slices.Sort(keys)
	return keys
}

func listKeys(t *testing.T, pattern string) (keys []string) {
	t.Helper()
	objects, err := List(t.Context(), pattern)
	if err != nil {
		t.Fatal(err)
	}
	for _, o := range objects {
		keys = append(keys, o.Key)
	}
	return keys
}

// TestRangesAreListedSideBySide: whatever the folders, the spans fit together and have each object once.
func TestRangesAreListedSideBySide(t *testing.T) {
	for name, keys := range map[string][]string{
		"numbers":      makeKeys(func(n int) string { return fmt.Sprintf("%06d.jpg", n) }),
		"many folders": makeKeys(func(n int) string { return fmt.Sprintf("%03d/%d", n/2, n) }),
		"hashes":       makeKeys(func(n int) string { return fmt.Sprintf("%x", sha256.Sum256([]byte{byte(n), byte(n >> 8)})) }),
		"odd names":    makeKeys(func(n int) string { return fmt.Sprintf("%c+ %%/ä~%d", 'a'+n%7*40, n) }),
		"bounds":       makeKeys(func(n int) string { return strconv.Itoa(n) }),
	} {
		t.Run(name, func(t *testing.T) {
			f := startFake(t, listingServer{keys: keys}.serve)
			stream := OpenStream(t.Context(), "s3://data/d/**")
			defer stream.Close()
			spans := map[string]Span{}
			for {
				span, err := stream.Next()
				if errors.Is(err, io.EOF) {
					break
				}
				if err != nil {
					t.Fatal(err)
				}
				spans[span.After] = span
			}
			var got []string
			for after := ""; len(spans) > 0; {
				span, isThere := spans[after]
				if !isThere {
					t.Fatalf("no span begins after %q", after)
				}
				for _, o := range span.Objects {
					got = append(got, o.Key)
				}
				delete(spans, after)
				after = span.Through
			}
			if diff := cmp.Diff(keys, got); diff != "" {
				t.Error(diff)
			}
			if !slices.ContainsFunc(f.requests, func(r *http.Request) bool { return r.URL.Query().Has("start-after") }) {
				t.Error("one page was listed after the other")
			}
		})
	}
}

func TestListWithOtherServers(t *testing.T) {
	keys := makeKeys(func(n int) string { return fmt.Sprintf("%03d/%d", n/2, n) })
	backwards := slices.Clone(keys)
	slices.Reverse(backwards)
	for name, server := range map[string]listingServer{"no start-after": {keys, true}, "another order": {backwards, false}} {
		t.Run(name, func(t *testing.T) {
			startFake(t, server.serve)
			if diff := cmp.Diff(keys, listKeys(t, "s3://data/d/**")); diff != "" {
				t.Error(diff)
			}
		})
	}
	t.Run("objects between folders", func(t *testing.T) {
		loose := makeKeys(func(n int) string { return fmt.Sprintf("%03d.jpg", n) })[200:400]
		startFake(t, listingServer{keys: slices.Sorted(slices.Values(slices.Concat(keys, loose)))}.serve)
		if diff := cmp.Diff(loose, listKeys(t, "s3://data/d/*")); diff != "" {
			t.Error(diff)
		}
	})
	t.Run("one range is denied", func(t *testing.T) {
		startFake(t, func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Query().Has("start-after") || r.Method == http.MethodHead {
				http.Error(w, "<Error><Code>AccessDenied</Code></Error>", http.StatusForbidden)
				return
			}
			listingServer{keys: keys}.serve(w, r)
		})
		_, err := List(t.Context(), "s3://data/d/**")
		wantError(t, err, "list s3://data/d/", "AccessDenied")
	})
	t.Run("the caller has enough", func(t *testing.T) {
		startFake(t, listingServer{keys: keys}.serve)
		calls := 0
		err := listPrefix(t.Context(), OwnClient(), "data", "d/", false, func(Object) bool {
			calls++
			return calls < 205
		})
		if err != nil || calls != 205 {
			t.Errorf("%d calls, %v; want 205", calls, err)
		}
	})
}

// TestListWithUnannouncedEncoding: keys are right whether or not a server that does not say so has encoded them.
func TestListWithUnannouncedEncoding(t *testing.T) {
	keys := []string{"100%.jpg", "a b.jpg", "a%20b.jpg", "a+b.jpg", "größe.jpg"}
	for name, obeys := range map[string]bool{"encodes": true, "ignores the request to encode": false} {
		t.Run(name, func(t *testing.T) {
			startFake(t, func(w http.ResponseWriter, r *http.Request) {
				_, _ = fmt.Fprint(w, "<ListBucketResult>")
				for _, key := range keys {
					if obeys && r.URL.Query().Get("encoding-type") == "url" {
						key = url.QueryEscape(key)
					}
					_, _ = fmt.Fprint(w, "<Contents><Key>", key, `</Key><ETag>"tag"</ETag><Size>1</Size></Contents>`)
				}
				_, _ = fmt.Fprint(w, "</ListBucketResult>")
			})
			objects, err := List(t.Context(), "s3://data/*.jpg")
			var got []string
			for _, o := range objects {
				got = append(got, o.Key)
			}
			if diff := cmp.Diff(keys, got); err != nil || diff != "" {
				t.Errorf("%v\n%s", err, diff)
			}
		})
	}
}
