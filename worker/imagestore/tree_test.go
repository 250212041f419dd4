// SPDX-License-Identifier: Apache-2.0

package imagestore

import (
	"archive/tar"
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/internal/image/imagetest"
)

type entries = []imagetest.Entry

var (
	file, dir, symlinkTo, hardlink = imagetest.File, imagetest.Dir, imagetest.Symlink, imagetest.Hardlink
	whiteout, opaque               = imagetest.Whiteout, imagetest.Opaque
)

// list describes all below root: NAME/, NAME=CONTENT and NAME>TARGET, with the mode if it is not the usual one.
func list(t *testing.T, root string) string {
	t.Helper()
	var all []string
	err := filepath.Walk(root, func(path string, info fs.FileInfo, err error) error {
		if err != nil || path == root {
			return err
		}
		name := path[len(root)+1:]
		switch info.Mode().Type() {
		case fs.ModeDir:
			name += "/"
		case fs.ModeSymlink:
			target, err := os.Readlink(path)
			all = append(all, name+">"+target)
			return err
		case 0:
			data, err := os.ReadFile(path)
			if err != nil {
				return err
			}
			name += "=" + string(data)
		}
		if info.Mode() != 0o644 && info.Mode() != fs.ModeDir|0o755 {
			name += fmt.Sprintf("(%v)", info.Mode())
		}
		all = append(all, name)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return strings.Join(all, " ")
}

func applyLayers(t *testing.T, root string, layers ...entries) error {
	t.Helper()
	files, err := newTree(root, func(int64) error { return nil })
	if err != nil {
		t.Fatal(err)
	}
	defer files.close()
	for _, layer := range layers {
		if err := files.applyLayer(t.Context(), bytes.NewReader(imagetest.Tar(layer...))); err != nil {
			return err
		}
	}
	_, err = files.finish()
	return err
}

func TestApplyLayers(t *testing.T) {
	t.Parallel()
	tests := []struct {
		name          string
		layers        []entries
		want, wantErr string
	}{
		{name: "later layers win", layers: []entries{{file("./a/x", "1"), file("a/y", "1")}, {dir("a"), file("/a/x", "2")}}, want: "a/ a/x=2 a/y=1"},
		{name: "whiteouts", layers: []entries{{file("a/b/x", "1"), file("y", "1"), file("z", "1")}, {whiteout("a"), whiteout("y"), whiteout("no/such")}}, want: "z=1"},
		{name: "a whiteout spares its own layer", layers: []entries{{file("d/old", "1")}, {file("x", "2"), whiteout("x"), file("d/new", "2"), whiteout("d")}}, want: "d/ d/new=2 x=2"},
		{name: "a whiteout of a link spares its target", layers: []entries{{file("d/x", "1"), symlinkTo("l", "d")}, {whiteout("l")}}, want: "d/ d/x=1"},
		{name: "whiteouts of . and ..", layers: []entries{{file("d/x", "1")}, {file("d/.wh..", ""), file("d/.wh...", ""), file(".wh.", "")}}, want: "d/ d/x=1"},
		{name: "opaque first", layers: []entries{{file("d/old", "1"), file("keep", "1")}, {opaque("d"), file("d/new", "2")}}, want: "d/ d/new=2 keep=1"},
		{name: "opaque last", layers: []entries{{file("d/old", "1"), file("d/s/old", "1")}, {file("d/s/new", "2"), opaque("d")}}, want: "d/ d/s/ d/s/new=2"},
		{name: "made again", layers: []entries{{file("d/old", "1")}, {whiteout("d"), file("d/new", "2")}}, want: "d/ d/new=2"},
		{name: "kinds replace each other", layers: []entries{{file("a/x", "1"), file("b", "1"), symlinkTo("c", "a")}, {file("a", "2"), dir("b"), dir("c")}}, want: "a=2 b/ c/"},
		{name: "hard links across layers", layers: []entries{{file("a", "1"), hardlink("b", "a")}, {hardlink("d/c", "/b"), file("a", "2"), hardlink("b", "b")}}, want: "a=2 b=1 d/ d/c=1"},
		{name: "a hard link to a symbolic link", layers: []entries{{dir("d"), symlinkTo("a", "/d"), hardlink("b", "a"), file("b/x", "1")}}, want: "a>/d b>/d d/ d/x=1"},
		{
			name: "links in parents",
			layers: []entries{
				{file("usr/lib/old", "1"), symlinkTo("lib", "/usr/lib"), symlinkTo("var/run", "../run")},
				{file("lib/x", "2"), whiteout("lib/old"), file("var/run/p", "2"), hardlink("h", "lib/x")},
			},
			want: "h=2 lib>/usr/lib run/ run/p=2 usr/ usr/lib/ usr/lib/x=2 var/ var/run>../run",
		},
		{
			name: "modes",
			layers: []entries{
				{dir(".").WithMode(0), dir("ro").WithMode(0o500), file("ro/su", "").WithMode(0o6700), file("shadow", "").WithMode(0), dir("tmp").WithMode(0o3777)},
				{file("ro/x", ""), file("key", "").WithMode(0o600), dir("root").WithMode(0o700)},
			},
			want: "key=(-rw-------) ro/(drwx------) ro/su=(-rwx------) ro/x= root/ shadow=(-r--------) tmp/(dtrwxrwxrwx)",
		},
		{name: "devices and pipes", layers: []entries{{file("c", "1"), {Name: "c", Type: tar.TypeChar}, {Name: "p", Type: tar.TypeFifo}, hardlink("l", "c"), file("p", "1")}}, want: "p=1"},
		{name: "a hard link to nothing", layers: []entries{{hardlink("a", "b")}}, wantErr: `"a": a hard link to "b", which is no file of the image`},
		{name: "a loop", layers: []entries{{symlinkTo("a", "a"), file("a/x", "")}}, wantErr: `"a/x": too many levels of symbolic links`},
		{name: "a file as parent", layers: []entries{{file("a", ""), file("a/x", "")}}, wantErr: `"a/x": "/a" is not a directory`},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			root := filepath.Join(t.TempDir(), rootDir)
			err := applyLayers(t, root, tt.layers...)
			if err != nil || tt.wantErr != "" {
				if fmt.Sprint(err) != tt.wantErr {
					t.Fatalf("error: %v, want %q", err, tt.wantErr)
				}
				return
			}
			if diff := cmp.Diff(tt.want, list(t, root)); diff != "" {
				t.Error(diff)
			}
			if info, err := os.Stat(root); err != nil || info.Mode().Perm() != 0o755 {
				t.Errorf("the top: %v, %v", info, err)
			}
		})
	}
}

func TestNothingOutsideIsTouched(t *testing.T) {
	t.Parallel()
	top := t.TempDir()
	outside := imagetest.WriteDir(t, filepath.Join(top, "outside"), file("x", "mine"))
	for i, layers := range [][]entries{
		{{file("../outside/x", "theirs"), file(outside+"/x", "theirs")}},
		{{symlinkTo("l", outside), file("l/x", "theirs"), file("l/y", "theirs"), dir("l/d")}},
		{{symlinkTo("l", "../outside"), file("l/x", "theirs")}},
		{{symlinkTo("l", outside+"/x"), file("l", "theirs")}},
		{{symlinkTo("l", outside), dir("l").WithMode(0o777)}},
		{{symlinkTo("l", outside)}, {whiteout("l/x"), opaque("l"), whiteout("../outside")}},
		{{file("d/a", ""), symlinkTo("d", outside), file("d/x", "theirs")}},
	} {
		if err := applyLayers(t, filepath.Join(top, fmt.Sprint(i)), layers...); err != nil {
			t.Errorf("%d: %v", i, err)
		}
	}
	for i, target := range []string{"l/x", "../outside/x", outside + "/x"} {
		if err := applyLayers(t, filepath.Join(top, fmt.Sprint("link", i)), entries{symlinkTo("l", outside), hardlink("h", target)}); err == nil {
			t.Errorf("a hard link to %s was made", target)
		}
	}
	if got := list(t, outside); got != "x=mine" {
		t.Errorf("outside: %s", got)
	}
}

func TestHolesStay(t *testing.T) {
	t.Parallel()
	root, hole := filepath.Join(t.TempDir(), rootDir), strings.Repeat("\x00", 2<<20)
	want := hole + "x" + hole + hole[1:]
	if err := applyLayers(t, root, entries{file("sparse", want)}); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(root, "sparse")
	if got, err := os.ReadFile(path); string(got) != want {
		t.Errorf("other content, of %d bytes: %v", len(got), err)
	}
	// APFS fills small holes.
	var stat syscall.Stat_t
	if err := syscall.Stat(path, &stat); err != nil || runtime.GOOS == "linux" && stat.Blocks*512 > 2<<20 {
		t.Errorf("%d blocks: %v", stat.Blocks, err)
	}
}
