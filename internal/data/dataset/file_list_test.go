// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestFileListInOrderAndByNumber(t *testing.T) {
	for _, count := range []int{0, 1, listRestart, listRestart + 1, 100} {
		var list fileList
		var added, got []listedFile
		for i := range count {
			f := listedFile{name: fmt.Sprint("photos/", strings.Repeat("é", i%3*200), i), size: int64(i), modTime: int64(i%7 - 2), etag: strings.Repeat("e", i%2)}
			added = append(added, f)
			list.add(f)
		}
		for i, f := range list.eachFile {
			got = append(got, f)
			if list.at(i) != added[i] {
				t.Errorf("file %d of %d is %v, want %v", i, count, list.at(i), added[i])
			}
		}
		if !slices.Equal(got, added) {
			t.Errorf("%d files in order are %v, want %v", count, got, added)
		}
	}
}

func TestFileCursorMovesInAnyOrder(t *testing.T) {
	var lists [2]fileList
	for i := range 2 * (2*listRestart + 3) {
		lists[i%2].add(listedFile{name: fmt.Sprint("photos/", i*7), size: int64(i), modTime: int64(i%7 - 2), etag: strings.Repeat("e", i%3)})
	}
	var cursor fileCursor
	for from := range lists[0].n {
		for to := range lists[0].n {
			for n := range lists {
				cursor.at(&lists[0], from)
				want := lists[n].at(to)
				if got := cursor.at(&lists[n], to); got != want {
					t.Fatalf("from %d to %d of list %d: got %v, want %v", from, to, n, got, want)
				}
			}
		}
	}
}
