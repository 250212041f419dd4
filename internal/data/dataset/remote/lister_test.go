// SPDX-License-Identifier: Apache-2.0

package remote

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// serveListing lists sorted keys in pages of four. It writes the names of folders through escapeFolder.
func serveListing(keys []string, escapeFolder func(string) string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		query := r.URL.Query()
		prefix := query.Get("prefix")
		var entries []string
		for _, key := range keys {
			rest, ok := strings.CutPrefix(key, prefix)
			if folder, _, below := strings.Cut(rest, "/"); ok && below && query.Has("delimiter") {
				entries = append(entries, "<CommonPrefixes><Prefix>"+escapeFolder(prefix+folder+"/")+"</Prefix></CommonPrefixes>")
			} else if ok {
				entries = append(entries, "<Contents><Key>"+url.QueryEscape(key)+`</Key><ETag>"tag"</ETag><Size>1</Size></Contents>`)
			}
		}
		from, _ := strconv.Atoi(query.Get("continuation-token"))
		entries, more := slices.Compact(entries)[from:], ""
		if len(entries) > 4 {
			entries, more = entries[:4], fmt.Sprintf("<IsTruncated>true</IsTruncated><NextContinuationToken>%d</NextContinuationToken>", from+4)
		}
		_, _ = fmt.Fprint(w, "<ListBucketResult><EncodingType>url</EncodingType>", more, strings.Join(entries, ""), "</ListBucketResult>")
	}
}

// TestListFoldersSideBySide: each object is listed once, however the server writes the names of folders.
func TestListFoldersSideBySide(t *testing.T) {
	inFolders := func(folders ...string) (keys []string) {
		for _, folder := range folders {
			for i := range 6 {
				keys = append(keys, folder+"/"+strconv.Itoa(i))
			}
		}
		return keys
	}
	for name, c := range map[string]struct {
		keys []string
		last string // a folder that gets a listing of its own; empty: none does
	}{
		"folders":         {append(inFolders("d/a", "d/b/deep", "d/c"), "d/loose"), "d/c/"},
		"below one":       {append(inFolders("d/all/a", "d/all/b"), "d/z", "d/all/z"), "d/all/b/"},
		"too many":        {inFolders("d/a", "d/b", "d/c", "d/d", "d/e"), ""},
		"none":            {inFolders("d"), ""},
		"ambiguous names": {inFolders("d/a+b", "d/a b", "d/c"), ""},
		"escaped slash":   {inFolders("d/a%2Fb", "d/c"), ""},
	} {
		for _, escape := range []func(string) string{
			url.QueryEscape,
			func(s string) string { return strings.ReplaceAll(url.QueryEscape(s), "%2F", "/") },
			func(s string) string { return s },
		} {
			t.Run(name, func(t *testing.T) {
				slices.Sort(c.keys)
				f := startFake(t, serveListing(c.keys, escape))
				objects, err := List(t.Context(), "s3://data/d/**")
				var got []string
				for _, o := range objects {
					got = append(got, o.Key)
				}
				if diff := cmp.Diff(c.keys, got); err != nil || diff != "" {
					t.Errorf("%v\n%s", err, diff)
				}
				last := ""
				for _, r := range f.requests {
					if query := r.URL.Query(); query.Get("prefix") != "d/" && !query.Has("delimiter") {
						last = max(last, query.Get("prefix"))
					}
				}
				if last != c.last {
					t.Errorf("the last folder with a listing of its own is %q, want %q", last, c.last)
				}
			})
		}
	}

	keys := inFolders("d/a", "d/b", "d/c")
	t.Run("one folder is denied", func(t *testing.T) {
		startFake(t, func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Query().Get("prefix") == "d/b/" || r.Method == http.MethodHead {
				http.Error(w, "<Error><Code>AccessDenied</Code></Error>", http.StatusForbidden)
				return
			}
			serveListing(keys, url.QueryEscape)(w, r)
		})
		_, err := List(t.Context(), "s3://data/d/**")
		wantError(t, err, "list s3://data/d/b/", "AccessDenied")
	})
	t.Run("the caller has enough", func(t *testing.T) {
		startFake(t, serveListing(keys, url.QueryEscape))
		calls := 0
		err := listPrefix(t.Context(), OwnClient(), "data", "d/", false, func(Object) bool {
			calls++
			return calls < 7
		})
		if err != nil || calls != 7 {
			t.Errorf("%d calls, %v; want 7", calls, err)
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
