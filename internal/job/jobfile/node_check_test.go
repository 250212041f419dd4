// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/data/bundle"
	"github.com/volley-batch/volley/internal/job/nodefacts"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestNodesLookAtDataAndNotAtSoftware(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	spec := &volleyv1.JobSpec{
		SubmitDir: "/project", Run: dir + "/bin/python3 train.py " + dir + "/.named", Provenance: &volleyv1.Provenance{},
		Environment: &volleyv1.Environment{Sources: []*volleyv1.EnvironmentFile{{Path: "0/mylib/words.txt"}}},
	}
	for name := range strings.FieldsSeq("labels.csv .named out.csv bin/python3 bin/tool lib/libpython3.so.1.0 .config/a.ini mylib/words.txt") {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, nil, 0o755)); err != nil {
			t.Fatal(err)
		}
		spec.Provenance.Watched = append(spec.Provenance.Watched, &volleyv1.WatchedPath{Path: path, MayWrite: name == "out.csv"})
	}
	var got []string
	for _, f := range ListNodePaths(spec) {
		got = append(got, filepath.Base(f.GetName()))
	}
	if want := []string{"labels.csv", ".named"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestOnlyRemoteJobsMayLackTheirData(t *testing.T) {
	t.Parallel()
	for key, mayLack := range map[string]bool{"workdir: /not/here": true, "map: {over: /not/here/*.wav}": true, "workdir: typo": false, "map: {over: typo/*.wav}": false} {
		path := filepath.Join(t.TempDir(), "job.yaml")
		if err := os.WriteFile(path, []byte("run: ls\n"+key), 0o600); err != nil {
			t.Fatal(err)
		}
		for _, isRemote := range []bool{false, true} {
			if _, err := Load(t.Context(), path, Options{Remote: isRemote}); (err == nil) != (isRemote && mayLack) {
				t.Errorf("%s, remote %t: %v", key, isRemote, err)
			}
		}
	}
}

func TestNodeWithItsOwnLinkedFolder(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		key                     string
		isSent, hasOwn, usesOwn bool
	}{
		{"", false, true, true}, {"", true, true, true}, {"", true, false, false}, {"sendData: true", true, true, false},
	} {
		dir, onNode := t.TempDir(), tree(t, map[string]string{"labels": "old"})
		if err := os.Symlink(tree(t, map[string]string{"labels": "new"}), dir+"/data"); err != nil {
			t.Fatal(err)
		}
		l := loadIn(t, dir, "run: cat data/labels\ninputs: [data]\n"+tt.key, Options{Remote: true})
		l.Spec.Provenance.NodeCheck = &volleyv1.NodeCheck{Remote: true, Submitter: ListNodePaths(l.Spec)}
		l.Spec.Provenance.NodeCheck.Submitter = nodefacts.ObservePaths(t.Context(), l.Spec)
		if data := l.UnsentData()[0]; tt.isSent {
			x, err := data.Cut(t.Context(), bundle.Options{})
			if err != nil {
				t.Fatal(err)
			}
			data.Attach(x.Bundle())
		}
		in := nodefacts.FindSharedFolders(l.Spec)["data"]
		in.External, l.Spec.Provenance.WatchedAt = onNode, 1<<60
		if !tt.hasOwn {
			in.External += "/none"
		}
		warnings := nodefacts.Warnings(l.Spec, nodefacts.NewRecorder(t.Context(), l.Spec, func(f func()) { f() }).Facts())
		if nodefacts.UsesOwnFolder(in) != tt.usesOwn || (len(warnings) == 1) != tt.usesOwn {
			t.Errorf("%+v: input %v, warnings %q", tt, in, warnings)
		}
	}
}
