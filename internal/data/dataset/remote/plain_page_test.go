// SPDX-License-Identifier: Apache-2.0

package remote

import (
	"encoding/xml"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
)

const usualEntry = `<Contents><Key>a/b%20é.jpg</Key><LastModified>2026-01-02T03:04:05.678Z</LastModified><ETag>&quot;ab-2&quot;</ETag>` +
	`<Size>12</Size><Owner><ID>1</ID></Owner><StorageClass>STANDARD</StorageClass></Contents>`

func pageOf(entries string) string {
	return `<?xml version="1.0"?><ListBucketResult><Name>b</Name>` + entries + `<IsTruncated>false</IsTruncated></ListBucketResult>`
}

// checkPlainEntries compares what was taken from a page with what a decoder of XML finds there.
func checkPlainEntries(t *testing.T, page string) (taken int) {
	t.Helper()
	entries, rest := cutPlainEntries(page)
	if len(entries) == 0 {
		if rest != page {
			t.Errorf("no entry was taken, and the page became %s", rest)
		}
		return 0
	}
	var want struct {
		Contents []struct {
			Key, ETag    string
			Size         int64
			LastModified time.Time
		}
	}
	if err := xml.Unmarshal([]byte(page), &want); err != nil || len(want.Contents) != len(entries) || rest != pageOf("") {
		t.Fatalf("%d entries of %d were taken (%v), and this is left: %s", len(entries), len(want.Contents), err, rest)
	}
	for i, w := range want.Contents {
		got := entries[i]
		hasTexts := aws.ToString(got.Key) == w.Key && aws.ToString(got.ETag) == w.ETag
		if !hasTexts || aws.ToInt64(got.Size) != w.Size || !aws.ToTime(got.LastModified).Equal(w.LastModified) {
			t.Errorf("entry %d is not %+v", i, w)
		}
	}
	return len(entries)
}

func TestOnlyPlainEntriesAreTaken(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		old, replacement string
		isPlain          bool
	}{
		{"", "", true},
		{"&quot;", "&#34;", true},
		{"&quot;", `"`, true},
		{"><", ">\n  <", true},
		{"a/b", " a>b", true},
		{".678Z", "+01:00", true},
		{"a/b", "a&amp;b", false},
		{"a/b", "a&#13;b", false},
		{"a/b", "a\r\nb", false},
		{"a/b", "<![CDATA[a]]>", false},
		{"<Key>", `<Key a="b">`, false},
		{"Key>", "key>", false},
		{"Contents>", "contents>", false},
		{"<Contents>", `<Contents xmlns="">`, false},
		{"<Size>12</Size>", "<Size/>", false},
		{"2026-01-02T", "2 Jan 2026 ", false},
		{"</Contents>", "", false},
	} {
		page := pageOf(usualEntry + strings.ReplaceAll(usualEntry, c.old, c.replacement))
		if taken := checkPlainEntries(t, page); (taken == 2) != c.isPlain {
			t.Errorf("with %q for %q, %d entries were taken", c.replacement, c.old, taken)
		}
	}
}
