// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/image/imagetest"
	"github.com/volley-batch/volley/worker/runner"
)

func TestShownPaths(t *testing.T) {
	t.Parallel()
	node, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	imagetest.WriteDir(t, node,
		imagetest.File("set/blobs/b", ""), imagetest.File("set/in/a", ""), imagetest.Symlink("set/in/b", "../blobs/b"),
		imagetest.Symlink("project/data", node+"/set/in"), imagetest.Symlink("other/data", "../set/in"),
		imagetest.Symlink("links/current", "../set/blobs"), imagetest.Symlink("links/x", "current/b"), imagetest.Symlink("links/loop", "loop"),
		imagetest.File("taken/mine", ""), imagetest.File("home/file", ""))
	root := imagetest.WriteDir(t, t.TempDir(), imagetest.File(node[1:]+"/taken/of-image", ""))
	image := &Image{container: runner.Container{Root: root}, samePaths: []string{node + "/project"}}
	for files, want := range map[string]string{
		"set/in/a set/in/b": "set/in set/in/../blobs",
		"project/data/b":    "set/in set/in/../blobs",
		"other/data/b":      "other/data other/data/../blobs",
		"links/x":           "links links/../set/blobs",
		"links/loop":        "links",
		"taken/mine":        "taken/mine",
		"home/file":         "home/file",
		"project/new":       "",
	} {
		shown := shownPaths{image: image, secret: node + "/home/worker"}
		for file := range strings.FieldsSeq(files) {
			shown.add(node + "/" + file)
		}
		if got := strings.ReplaceAll(strings.Join(shown.sorted(), " "), node+"/", ""); got != want {
			t.Errorf("%s: shown %q, want %q", files, got, want)
		}
	}
}
