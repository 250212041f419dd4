// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/data/bundle"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// sentMap is a map whose files are not where the job says, as on another machine.
type sentMap struct {
	*Built
	index        *bundle.Index
	movedTo      string
	fetchedBytes int
}

func (s *sentMap) ReadBundleBlob(_ context.Context, digest []byte) ([]byte, error) {
	content, err := s.index.ReadBlob(s.movedTo, digest)
	s.fetchedBytes += len(content)
	return content, err
}

func buildForSending(t *testing.T, dir, over string) (*Set, *Built, *volleyv1.JobSpec) {
	t.Helper()
	m := &volleyv1.Map{Over: over}
	built, err := Build(t.Context(), dir, m, BuildOptions{Send: true})
	must(t, err)
	t.Cleanup(func() { must(t, built.Close()) })
	spec := &volleyv1.JobSpec{SubmitDir: dir, Space: &volleyv1.Space{Kind: &volleyv1.Space_Map{Map: m}}}
	set, err := Open(t.Context(), spec, built)
	must(t, err)
	return set, built, spec
}

func openSent(t *testing.T, content files, over string, sidecars ...string) (*Set, *sentMap) {
	t.Helper()
	dir := write(t, t.TempDir(), content)
	set, built, spec := buildForSending(t, dir, over)
	for i := range sidecars {
		sidecars[i] = dir + "/" + sidecars[i]
	}
	index, err := set.CutBundle(t.Context(), sidecars, bundle.Options{})
	must(t, err)
	set.data.Bundle = index.Bundle()
	sent := &sentMap{Built: built, index: index, movedTo: dir + "-moved"}
	must(t, os.Rename(dir, sent.movedTo))
	set, err = Open(t.Context(), spec, sent)
	must(t, err)
	set, err = set.OnThisNode(t.Context(), func(context.Context, *bundle.Index) (string, error) { return sent.movedTo, nil })
	must(t, err)
	return set, sent
}

func TestNodeFetchesOnlyItsFiles(t *testing.T) {
	t.Parallel()
	set, sent := openSent(t, files{"a": "one", "b": strings.Repeat("x", 100_000), "c": "", "d": "four"}, "*")
	var got strings.Builder
	for _, record := range []uint64{0, 2, 3} {
		must(t, set.WriteCopy(t.Context(), record, &got))
	}
	if got.String() != "onefour" || sent.fetchedBytes > 1000 || !set.IsRemote() {
		t.Errorf("got %q with %d bytes fetched", got.String(), sent.fetchedBytes)
	}
}

func TestNodeFetchesOnlyItsRows(t *testing.T) {
	t.Parallel()
	var text strings.Builder
	for n := range 4000 {
		fmt.Fprintf(&text, "{\"n\":%d,\"text\":\"%1000d\"}\n", n, n)
	}
	set, sent := openSent(t, files{"t.jsonl": text.String()}, "t.jsonl")
	r := set.NewReader(t.Context())
	defer r.Close()
	row, err := r.AppendJSON(nil, 3000)
	if err != nil || !strings.HasPrefix(string(row), `{"n":3000,`) || sent.fetchedBytes > text.Len()/2 {
		t.Errorf("got %.20q, %v with %d bytes fetched", row, err, sent.fetchedBytes)
	}
}

func TestRecordsStayBesideTheirLabels(t *testing.T) {
	t.Parallel()
	set, sent := openSent(t, files{"a.jpg": "image", "a.txt": "cat"}, "*.jpg", "a.txt")
	if f, _ := set.File(0); f.Path != sent.movedTo+"/a.jpg" || f.Name != "a.jpg" || sent.index.Bytes() != 8 {
		t.Errorf("got %+v in a bundle of %d bytes", f, sent.index.Bytes())
	}
}

func TestCopiesOfEarlierReleases(t *testing.T) {
	t.Parallel()
	dir := write(t, t.TempDir(), files{"a": "one", "b": "two"})
	set, built, _ := buildForSending(t, dir, "*")
	digest, err := built.blobs.put([]byte("onetwo"))
	must(t, err)
	set.data.Copies = [][]byte{digest}
	for _, name := range []string{"a", "b"} {
		must(t, os.Remove(dir+"/"+name))
		set, err = set.OnThisNode(t.Context(), nil)
		if err != nil || set.UsesCopies() != (name == "b") {
			t.Fatalf("without %s: %v; want copies only without any original", name, err)
		}
	}
	var got strings.Builder
	if err := set.WriteCopy(t.Context(), 1, &got); err != nil || got.String() != "two" {
		t.Errorf("got %q, %v", got.String(), err)
	}
}
