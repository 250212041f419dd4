// SPDX-License-Identifier: Apache-2.0

package rowfiles

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/google/go-cmp/cmp"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// fakePart ends as a Parquet file does.
const fakePart = "PAR1rowsfooter\x06\x00\x00\x00PAR1"

func foldersIn(dir string, names ...string) Folders {
	return FoldersOf(&volleyv1.JobSpec{SubmitDir: dir, Results: &volleyv1.ResultTable{FileFolders: names}})
}

func sectionOf(content string) *io.SectionReader {
	return io.NewSectionReader(strings.NewReader(content), 0, int64(len(content)))
}

func readAll(t testing.TB, r *io.SectionReader) string {
	t.Helper()
	content, err := io.ReadAll(io.NewSectionReader(r, 0, r.Size()))
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}

// makeFiles takes pairs of a path and a content, one for each row.
func makeFiles(t testing.TB, folders Folders, pairs ...string) []File {
	t.Helper()
	var archive strings.Builder
	for i := 0; i < len(pairs); i += 2 {
		fmt.Fprintf(&archive, "{\"row\": %d, \"path\": %q, \"size\": %d}\n%s", i/2, pairs[i], len(pairs[i+1]), pairs[i+1])
	}
	files, err := ReadArchive(sectionOf(archive.String()), uint64(len(pairs)/2), folders)
	if err != nil {
		t.Fatal(err)
	}
	return files
}

func TestLocate(t *testing.T) {
	t.Parallel()
	folders := foldersIn("/p", "thumbs", "../masks", "s3://lab/t")
	for path, want := range map[string]string{
		"thumbs/a b\n.jpg": "/p/thumbs/a b\n.jpg", "../masks/x/..y": "/masks/x/..y", "s3://lab/t/a": "s3://lab/t/a",
		"thumbs": "", "thumbs/": "", "thumbs/.": "", "thumbs/../a": "", "thumbs//a": "", "thumbs/a\x00": "", "thumbs2/a": "",
		"/p/thumbs/a": "", "s3://lab/t/../a": "", "s3://lab/tt/a": "",
	} {
		if where, ok := folders.Locate(path); ok != (want != "") || (ok && where != want) {
			t.Errorf("%q: %q, %t, want %q", path, where, ok, want)
		}
	}
}

func TestWrongArchives(t *testing.T) {
	t.Parallel()
	for archive, want := range map[string]string{
		"PK":                                  "want a line like",
		`{"path": "t/a", "size": 1}` + "\nab": "at byte 28",
		`{"path": "t/../a"}` + "\n":           "not below a folder",
		`{"path": "t/a", "row": 2}` + "\n":    "the part has 2 rows",
		`{"path": "t/a", "size": 2}` + "\na":  "does not have 2 bytes",
		`{"path": "t/a", "size": -1}` + "\n":  "does not have -1 bytes",
	} {
		if _, err := ReadArchive(sectionOf(archive), 2, foldersIn("/p", "t")); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", archive, err, want)
		}
	}
}

func TestFilesTravelInsideTheirPart(t *testing.T) {
	t.Parallel()
	files := makeFiles(t, foldersIn("/p", "t", "s3://lab"), "t/a1", "first", "s3://lab/a", "uploaded", "t/empty", "", "t/a2", "second")
	whole, err := Attach(sectionOf(fakePart), files)
	if err != nil {
		t.Fatal(err)
	}
	blob := readAll(t, whole)
	if err := iotest.TestReader(whole, []byte(blob)); err != nil {
		t.Error(err)
	}
	if strings.Contains(blob, "uploaded") || !strings.HasSuffix(blob, fakePart[8:]) {
		t.Errorf("the blob is %q", blob)
	}
	part, arrived, err := Detach(sectionOf(blob))
	if err != nil || readAll(t, part) != fakePart || !bytes.Equal(EncodeList(arrived), EncodeList(files)) {
		t.Fatal(arrived, err)
	}
	contents := map[string]string{}
	for _, f := range arrived {
		if f.Content != nil {
			contents[f.Path] = readAll(t, f.Content)
		}
	}
	if diff := cmp.Diff(map[string]string{"t/a1": "first", "t/empty": "", "t/a2": "second"}, contents); diff != "" {
		t.Error(diff)
	}
}

func FuzzDecoders(f *testing.F) {
	folders := foldersIn("/p", "t")
	files := makeFiles(f, folders, "t/a", "a", "t/b", "b")
	whole, _ := Attach(sectionOf(fakePart), files)
	f.Add(readAll(f, whole))
	f.Add(string(EncodeList(files)))
	f.Add(`{"path": "t/a", "size": 1}` + "\na")
	f.Fuzz(func(t *testing.T, content string) {
		_, _ = DecodeList([]byte(content))
		_, attached, _ := Detach(sectionOf(content))
		archived, _ := ReadArchive(sectionOf(content), 2, folders)
		for _, file := range append(attached, archived...) {
			if file.Content != nil && int64(len(readAll(t, file.Content))) != file.Size {
				t.Errorf("%s is cut off", file.Path)
			}
		}
	})
}

func TestOnlyNamedFilesInTheFoldersAreWritten(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	w := Writer{Folders: foldersIn(dir, "t", "unused")}
	want := map[string]string{"mine": "mine", "t/a.jpg": "mine", "t/same": "same"}
	_ = os.Mkdir(filepath.Join(dir, "t"), 0o755) // the next lines tell
	for name, content := range want {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Symlink("../mine", filepath.Join(dir, "t/a")); err != nil {
		t.Fatal(err)
	}
	before, _ := os.Stat(filepath.Join(dir, "t/same"))
	pairs := []string{"t/a", "new", "t/same", "same"}
	for n := range maxSyncedSingly {
		pairs = append(pairs, fmt.Sprintf("t/%d/%d", n%3, n), fmt.Sprint(n))
	}
	files := makeFiles(t, w.Folders, pairs...)
	if err := w.WriteLocal(t.Context(), files); err != nil {
		t.Fatal(err)
	}
	files[0].Path = "t/../mine"
	if err := w.WriteLocal(t.Context(), files); err == nil {
		t.Error("a path outside the folder is accepted")
	}
	for i := 0; i < len(pairs); i += 2 {
		want[pairs[i]] = pairs[i+1]
	}
	for name, content := range want {
		if got, _ := os.ReadFile(filepath.Join(dir, name)); string(got) != content {
			t.Errorf("%s has %q, want %q", name, got, content)
		}
	}
	if after, _ := os.Stat(filepath.Join(dir, "t/same")); !os.SameFile(before, after) {
		t.Error("an unchanged file was written again")
	}
}

func TestAnotherFolderAtThePathIsNotVisible(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	folders := foldersIn(dir, "t", "s3://lab/t")
	inodes, err := folders.Make(false)
	folders.inodes = inodes
	if err != nil || !folders.AreVisible() {
		t.Fatal(inodes, err)
	}
	if err := os.Rename(filepath.Join(dir, "t"), filepath.Join(dir, "moved")); err != nil {
		t.Fatal(err)
	}
	if _, err := folders.Make(false); err != nil || folders.AreVisible() {
		t.Error("the new folder passes for the old one", err)
	}
}
