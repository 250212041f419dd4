// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/data/bundle"
	"github.com/volley-batch/volley/internal/data/dataset/remote"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const skipErrors = volleyv1.OnError_ON_ERROR_SKIP

func writeWithDeadLinks(t *testing.T) string {
	t.Helper()
	dir := write(t, t.TempDir(), files{"img/a.jpg": "one", "img/c.jpg": "three", "rows/a.csv": "n\n1\n", "list": "img/a.jpg\nimg/b.jpg\n"})
	for link, target := range map[string]string{"img/b.jpg": "gone", "img/loop.png": "loop.png", "rows/b.csv": "gone"} {
		must(t, os.Symlink(target, filepath.Join(dir, link)))
	}
	return dir
}

func TestDeadLinkIsARecordOnlyIfErrorsAreSkipped(t *testing.T) {
	t.Parallel()
	dir := writeWithDeadLinks(t)
	for name, tt := range map[string]struct {
		m       *volleyv1.Map
		records uint64
		refusal string
	}{
		"glob":         {m: &volleyv1.Map{Over: "img/*.jpg", OnError: skipErrors}, records: 3},
		"folder":       {m: &volleyv1.Map{Over: "img", Typed: true, OnError: skipErrors}, records: 4},
		"list":         {m: &volleyv1.Map{OverList: "list", OnError: skipErrors}, records: 2},
		"without skip": {m: &volleyv1.Map{Over: "img/*.jpg"}, refusal: "onError: skip"},
		"table":        {m: &volleyv1.Map{Over: "rows/*.csv", Typed: true, OnError: skipErrors}, refusal: "its rows are not known"},
	} {
		built, err := Build(t.Context(), dir, tt.m, BuildOptions{})
		if err != nil {
			if tt.refusal == "" || !strings.Contains(err.Error(), tt.refusal) {
				t.Errorf("%s: %v", name, err)
			}
			continue
		}
		must(t, built.Close())
		if got := tt.m.GetData().GetRecords(); got != tt.records {
			t.Errorf("%s: %d records, want %d", name, got, tt.records)
		}
	}
}

func TestDeadLinkIsNotSentAndTheOthersAre(t *testing.T) {
	t.Parallel()
	dir := writeWithDeadLinks(t)
	m := &volleyv1.Map{Over: "img/*.jpg", OnError: skipErrors}
	built, err := Build(t.Context(), dir, m, BuildOptions{Send: true})
	must(t, err)
	t.Cleanup(func() { must(t, built.Close()) })
	spec := &volleyv1.JobSpec{SubmitDir: dir, Space: &volleyv1.Space{Kind: &volleyv1.Space_Map{Map: m}}}
	set, err := Open(t.Context(), spec, built)
	must(t, err)
	index, err := set.CutBundle(t.Context(), nil, bundle.Options{})
	must(t, err)

	m.Data.Bundle = index.Bundle()
	sent := &sentMap{Built: built, index: index, movedTo: dir + "/moved"}
	must(t, os.Rename(dir+"/img", sent.movedTo))
	set, err = Open(t.Context(), spec, sent)
	must(t, err)
	set, err = set.OnThisNode(t.Context(), nil)
	must(t, err)
	var got strings.Builder
	must(t, set.WriteCopy(t.Context(), 2, &got))
	if err := set.WriteCopy(t.Context(), 1, &got); !errors.Is(err, remote.ErrNotSent) || got.String() != "three" {
		t.Errorf("got %q, and for the link %v", got.String(), err)
	}
}
