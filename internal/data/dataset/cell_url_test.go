// SPDX-License-Identifier: Apache-2.0

package dataset

import "testing"

func TestSpellingsOfCells(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		text, name string
		kind       FileKind
	}{
		{" http://a.test/x.png", "http://a.test/x.png", WebFile},
		{"\tHTTPS://a.test/X.png\r", "https://a.test/X.png", WebFile},
		{" s3://bucket/a b ", "s3://bucket/a b", S3Object},
		{"S3://bucket/A", "s3://bucket/A", S3Object},
		{"s3a://bucket/a", "s3://bucket/a", S3Object},
		{"s3n://bucket/a", "s3://bucket/a", S3Object},
		{"file:/x/a b", "/x/a b", LocalFile},
		{" FILE:///x/a%20b", "/x/a b", LocalFile},
		{"file://localhost/x", "/x", LocalFile},
		{"file:/x/50%off #1?.png", "/x/50%off #1?.png", LocalFile},
		{"file", "file", LocalFile},
		{"file:1.png", "file:1.png", LocalFile},
		{"Day:/a", "Day:/a", LocalFile},
		{" a.png ", " a.png ", LocalFile},
		{" \t", "", NoFile},
	} {
		finder := cellFinder{dir: "/job", targets: map[string]*cellTarget{}}
		got := finder.addTarget(c.text, "/job")
		if got.name != c.name || got.kind != c.kind || got.problem != "" {
			t.Errorf("%q: got %+v, want %q of kind %d", c.text, got, c.name, c.kind)
		}
		if kind := KindOfCell(c.text); kind != c.kind {
			t.Errorf("%q is of kind %d, want %d", c.text, kind, c.kind)
		}
		if isRelative := c.text == c.name; isRelativeCell(c.text) != isRelative {
			t.Errorf("%q: want relative = %t", c.text, isRelative)
		}
	}
}
