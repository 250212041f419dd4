// SPDX-License-Identifier: Apache-2.0

package sharding

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// tree writes files below a new directory.
func tree(t testing.TB, files map[string]string) string {
	t.Helper()
	return treeAt(t, t.TempDir(), files)
}

func treeAt(t testing.TB, dir string, files map[string]string) string {
	t.Helper()
	// Resolved, since a temporary directory may be behind a link.
	dir, err := filepath.EvalSymlinks(dir)
	if err != nil {
		t.Fatal(err)
	}
	for name, content := range files {
		full := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(full), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(full, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func TestFindFiles(t *testing.T) {
	t.Parallel()
	dir := tree(t, map[string]string{
		"a.jpg": "", "b.jpg": "", "c.png": "", ".hidden.jpg": "",
		"x/d.jpg": "", "x/y/e.jpg": "", "x/y/x/f.jpg": "", ".git/g.jpg": "",
		"[odd]/h[1].txt": "", "sub.jpg/inner.txt": "",
		"q1.csv": "", "q2.csv": "", "qa.csv": "", "{x,y}/i.txt": "",
	})
	must := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	must(os.Symlink("../a.jpg", filepath.Join(dir, "x", "link.jpg")))
	must(os.Symlink(".", filepath.Join(dir, "x", "loop")))
	tests := []struct {
		over string
		want []string
	}{
		{"*.jpg", []string{"a.jpg", "b.jpg"}},
		{"./*.jpg", []string{"a.jpg", "b.jpg"}},
		{"?.png", []string{"c.png"}},
		{"q[0-9].csv", []string{"q1.csv", "q2.csv"}},
		{"q[![:digit:]].csv", []string{"qa.csv"}},
		{"q[^0-9].csv", []string{"qa.csv"}},
		{"x/*.jpg", []string{"x/d.jpg", "x/link.jpg"}},
		{"x/**", []string{"x/d.jpg", "x/link.jpg", "x/y/e.jpg", "x/y/x/f.jpg"}},
		{"**/*.jpg", []string{"a.jpg", "b.jpg", "x/d.jpg", "x/link.jpg", "x/y/e.jpg", "x/y/x/f.jpg"}},
		{"**/**/f.jpg", []string{"x/y/x/f.jpg"}},
		{"**/x/**/*.jpg", []string{"x/d.jpg", "x/link.jpg", "x/y/e.jpg", "x/y/x/f.jpg"}},
		{"*/*/*.jpg", []string{"x/loop/d.jpg", "x/loop/link.jpg", "x/y/e.jpg"}},
		{".hid*", []string{".hidden.jpg"}},
		{".git/*", []string{".git/g.jpg"}},
		{"[[]odd]/*", []string{"[odd]/h[1].txt"}},
		{"[odd]/h[1].txt", []string{"[odd]/h[1].txt"}}, // the name itself
		{"x/../c.p*", []string{"c.png"}},
		{filepath.Join(dir, "c.*"), []string{"c.png"}},
		{"c.png", []string{"c.png"}},
		{"*.{png,jpg,gif}", []string{"a.jpg", "b.jpg", "c.png"}},
		{"{x/y,x}/{*,d*}.jpg", []string{"x/d.jpg", "x/link.jpg", "x/y/e.jpg"}},
		{"{**/f,q{1,a}}.*", []string{"q1.csv", "qa.csv", "x/y/x/f.jpg"}},
		{"q{1,2}.csv", []string{"q1.csv", "q2.csv"}},
		{"{x,y}/*.txt", []string{"{x,y}/i.txt"}}, // files match with the braces as text
	}
	for _, tt := range tests {
		t.Run(tt.over, func(t *testing.T) {
			t.Parallel()
			files, _, err := FindFiles(context.Background(), dir, tt.over)
			if err != nil {
				t.Fatal(err)
			}
			var got []string
			for _, f := range files {
				rel, err := filepath.Rel(dir, f.Path)
				if err != nil {
					t.Fatal(err)
				}
				got = append(got, rel)
			}
			if diff := cmp.Diff(tt.want, got); diff != "" {
				t.Errorf("files (-want +got):\n%s", diff)
			}
		})
	}
	t.Run("directory named like a pattern", func(t *testing.T) {
		t.Parallel()
		files, _, err := FindFiles(context.Background(), filepath.Join(dir, "[odd]"), "*.txt")
		if err != nil || len(files) != 1 {
			t.Errorf("%v, %v", files, err)
		}
	})
}

func TestFindFilesErrors(t *testing.T) {
	t.Parallel()
	dir := tree(t, map[string]string{"images/cat.jpg": "", "rows.jsonl": ""})
	if err := os.Symlink("nowhere", filepath.Join(dir, "images", "dead.png")); err != nil {
		t.Fatal(err)
	}
	tests := map[string]string{
		"":                            "no data set",
		"row.jsonl":                   "no such file in " + dir + " (did you mean rows.jsonl?)",
		"image/cat.jpg":               "does not exist (did you mean images?)",
		"image/*.jpg":                 "no such directory: " + dir + "/image (did you mean images?)",
		"images/*.gif":                "no file matches this pattern in " + dir,
		"images":                      `write "images/*" for its files`,
		"images/*.png":                "dead.png is a symbolic link to nowhere, which does not exist",
		"images/dead.png":             "is a symbolic link to nowhere",
		"**.jpg":                      "whole path element",
		"{images,other}/*.jpg":        "no such directory: " + dir + "/other",
		"images/{cat,dog}.jpg":        "no such file: " + dir + "/images/dog.jpg",
		strings.Repeat("{a,b}", 60):   "more than 1024 patterns",
		"[a":                          "unclosed",
		"s3://bucket/x/":              "object stores",
		"a\x00b":                      "not a path",
		"rows.jsonl/*":                "cannot be listed",
		"/dev/null":                   "not a regular file",
		strings.Repeat("x/", maxPath): "not a path",
	}
	for over, want := range tests {
		_, _, err := FindFiles(context.Background(), dir, over)
		var e *Error
		if !errors.As(err, &e) || e.Path != "map.over" || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want an *Error with %q", clipText(over), err, want)
		}
	}
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	if _, _, err := FindFiles(ctx, dir, "**/*.jpg"); !errors.Is(err, context.Canceled) {
		t.Errorf("cancelled: %v", err)
	}
}

func TestParamName(t *testing.T) {
	t.Parallel()
	for raw, want := range map[string]string{
		"a": "a", " a b ": "a_b", "größe": "gr__e", "2x": "_2x", "": "_7", "index": "index_", "a.b-c": "a_b_c", "Job": "Job",
	} {
		if got := paramName(raw, 7); got != want || !ValidName(got) {
			t.Errorf("paramName(%q) = %q, want %q", raw, got, want)
		}
	}
}

// TestFindFilesBehindLinks: ** finds each file once, by a path without a link if it has one.
func TestFindFilesBehindLinks(t *testing.T) {
	t.Parallel()
	dir := tree(t, map[string]string{"data/v2/a.txt": "", "data/.store/b.txt": "", "disk/autumn/c.txt": "", "disk/d.txt": "", "other.txt": ""})
	for link, target := range map[string]string{
		"data/autumn": "../disk/autumn", "data/disk": "../disk", "data/latest": "v2", "data/kept": ".store",
		"data/up": "..", "disk/back": "../data", "disk/autumn/loop": ".", "data/winter": "../unmounted",
	} {
		if err := os.Symlink(target, filepath.Join(dir, link)); err != nil {
			t.Fatal(err)
		}
	}
	found, err := SearchFiles(t.Context(), dir, "data/**/*.txt")
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, f := range found.Files {
		got = append(got, f.Name(dir))
	}
	if diff := cmp.Diff([]string{"data/autumn/c.txt", "data/disk/d.txt", "data/kept/b.txt", "data/v2/a.txt"}, got); diff != "" {
		t.Errorf("files (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff([]string{filepath.Join(dir, "data/winter")}, found.DeadLinks); diff != "" {
		t.Errorf("dead links (-want +got):\n%s", diff)
	}
}
