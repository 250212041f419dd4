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
