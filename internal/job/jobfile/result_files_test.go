// SPDX-License-Identifier: Apache-2.0

package jobfile

import "testing"

func TestMayHaveRecords(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		folder, over string
		want         bool
	}{
		{"/p/thumbs", "/p/photos/*.jpg", false},
		{"/p/thumbs", "/p/*.jpg", false},
		{"/p/thumbs", "/p/*", false},
		{"/p/thumbs", "/p/thumbs.csv", false},
		{"/p/thumbs", "/p/{cats,dogs}/*.jpg", false},
		{"/p/photos/small", "/p/photos/*.jpg", false},
		{"/p/photos", "/p/photos/*.jpg", true},
		{"/p/photos", "/p/photos", true},
		{"/p/photos/small", "/p/photos", true},
		{"/p/thumbs", "/p/**/*.jpg", true},
		{"/p/thumbs", "/p/*/*.jpg", true},
		{"/p/dogs", "/p/{cats,dogs}/*.jpg", true},
		{"/p/day-2", "/p/day-{1..3}/*.jpg", true},
		{"s3://lab/photos/small", "s3://lab/photos/**/*.jpg", true},
		{"s3://lab/thumbs", "s3://lab/photos/**/*.jpg", false},
		{"s3://lab/thumbs", "/p/**/*.jpg", false},
	} {
		if got := mayHaveRecords(c.folder, c.over); got != c.want {
			t.Errorf("%s and %s: %t", c.folder, c.over, got)
		}
	}
}
