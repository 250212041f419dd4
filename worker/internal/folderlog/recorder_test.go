// SPDX-License-Identifier: Apache-2.0

package folderlog

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"testing"
	"time"
)

// unwatchedDir gives its listings in turn, and then repeats the last. In "a=1 b=2" the digits are inodes.
type unwatchedDir struct {
	listings []string
	entries  []Entry
}

func (d *unwatchedDir) ListFolders() (map[string]FolderID, error) {
	folders := map[string]FolderID{".": {Inode: 1}}
	for word := range strings.FieldsSeq(d.listings[0]) {
		name, inode, _ := strings.Cut(word, "=")
		folders[name] = FolderID{Inode: uint64(inode[0])}
	}
	if len(d.listings) > 1 {
		d.listings = d.listings[1:]
	}
	return folders, nil
}

func (d *unwatchedDir) ListedEntries(func(string) bool) []Entry { return d.entries }

func (*unwatchedDir) OpenFolder(string) (*os.File, error) { return nil, fs.ErrPermission }

func (d *unwatchedDir) ReadEntry(string) []byte { return make([]byte, d.entries[0].Size) }

func (*unwatchedDir) MayBeOfSave(string) bool { return true }

func (*unwatchedDir) NoteUnseenWrite(string) {}

func TestListingsShowWhatNoEventHas(t *testing.T) {
	for listings, want := range map[string]string{
		"a=1 | a=1 b=2":             "",
		"a=1 a/b=2 |":               "a>",
		"a=1 | a=2":                 "a>",
		"a=1 a/b=2 | c=1 c/b=2":     "a>c",
		"a=1 a/b=2 | b=2":           "a/b>b a>",
		"a=1 b=2 c=3 | b=1 c=2":     "c> b>c a>b",
		"a=1 b=2 | a=2 b=1":         "a>a\x00 b>a a\x00>b",
		"a=1 | | b=1":               "a>b", // it was renamed during a listing
		"a=1 | b=1 | c=1 | d=1 e=2": "a>d",
	} {
		dir := &unwatchedDir{listings: strings.Split(listings, "|")}
		r := NewRecorder(&State{}, "out", time.Now)
		_, first := r.Observe(dir)
		_, second := r.Observe(dir)
		r.Close()
		var got []string
		for _, c := range r.Export(dir).GetChanges() {
			got = append(got, fmt.Sprintf("%s>%s", c.GetPath(), c.GetRenamedTo()))
		}
		if err := errors.Join(first, second); err != nil || strings.Join(got, " ") != want {
			t.Errorf("%s: got %q, %v; want %q", listings, got, err, want)
		}
	}
}

func TestLogOfRestlessFilesIsBounded(t *testing.T) {
	dir := &unwatchedDir{listings: []string{"a=1"}}
	r := NewRecorder(&State{}, "out", time.Now)
	defer r.Close()
	for i := range int64(2 * maxVersions) {
		dir.entries = []Entry{{Path: "a/heartbeat", Size: 1000, Modified: i}, {Path: "a/log", Size: i, IsAppended: true}, {Path: "a/open", Modified: i, IsOpen: true}}
		if _, err := r.Observe(dir); err != nil {
			t.Fatal(err)
		}
	}
	versions := r.Export(dir).GetVersions()
	kept := 0
	for _, v := range versions {
		kept += len(v.GetContent())
	}
	if len(versions) != maxVersions+2 || kept == 0 || kept > maxKeptBytes {
		t.Errorf("got %d versions with %d bytes", len(versions), kept)
	}
}
