// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// addWrittenFile writes a file below dir, and adds it to a list.
func addWrittenFile(t *testing.T, list *fileList, dir, name string, content []byte) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
		t.Fatal(err)
	}
	info, err := os.Stat(filepath.Join(dir, name))
	if err != nil {
		t.Fatal(err)
	}
	list.add(listedFile{name: name, size: info.Size(), modTime: info.ModTime().UnixNano()})
}

func TestFilesOfAllSizesAreHashedAlike(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	var few fileList
	var contents [][]byte
	for i, size := range []int{0, 1, 128<<10 + 1, maxSmallFileBytes, maxSmallFileBytes + 1, 2, 3} {
		contents = append(contents, bytes.Repeat([]byte{byte(i)}, size))
		addWrittenFile(t, &few, dir, fmt.Sprint(i), contents[i])
	}
	many := few.first(few.n) // enough to be taken in runs, and the last run is not full
	for i := range 32*listRestart*listRestart + 1 {
		many.add(few.at(5 + i%2))
	}
	for _, list := range []*fileList{&few, &many} {
		ids, err := hashFiles(t.Context(), location{dir: dir}, list, withNames)
		if err != nil {
			t.Fatal(err)
		}
		for i, f := range list.eachFile {
			want := identityOf(append(appendText([]byte{hashedFile}, f.name), contents[f.name[0]-'0']...))
			if ids[i] != want {
				t.Fatalf("file %d of %d has the identity %x, want %x", i, list.n, ids[i], want)
			}
		}
	}
}

func TestHashingNamesAFileThatHasChanged(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	var list fileList
	addWrittenFile(t, &list, dir, "a.txt", []byte("one"))
	addWrittenFile(t, new(fileList), dir, "a.txt", []byte("three"))
	_, err := hashFiles(t.Context(), location{dir: dir}, &list, withNames)
	if err == nil || !strings.Contains(err.Error(), "size 5, was 3") {
		t.Errorf("got %v, want the change", err)
	}
}

func TestJoinPath(t *testing.T) {
	t.Parallel()
	for _, dir := range []string{"", ".", "a", "/", "/a", "/a/", "/a/../b", "/.a"} {
		for _, name := range []string{"", ".", "..", "x", "x/", "x/y.z", "./x", "x//y", "x/../y", "x/.", ".x"} {
			want := filepath.Join(dir, name)
			if got := joinPath(dir, name); got != want {
				t.Errorf("%q and %q give %q, want %q", dir, name, got, want)
			}
		}
	}
}
