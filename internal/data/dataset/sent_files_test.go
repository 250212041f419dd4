// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"os"
	"strings"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func openSent(t *testing.T, dir, over string) *Set {
	t.Helper()
	m := &volleyv1.Map{Over: over}
	built, err := Build(t.Context(), dir, m, BuildOptions{Send: true, CopyBytes: -1})
	must(t, err)
	t.Cleanup(func() { must(t, built.Close()) })
	set, err := Open(t.Context(), &volleyv1.JobSpec{SubmitDir: dir, Space: &volleyv1.Space{Kind: &volleyv1.Space_Map{Map: m}}}, built)
	must(t, err)
	return set
}

func TestSentFilesAreUsedOnlyWithoutOriginals(t *testing.T) {
	t.Parallel()
	content := files{"a": "one", "b": strings.Repeat("x", meanCopyBytes), "c": "", "d": "four", "e": "five"}
	dir := write(t, t.TempDir(), content)
	set := openSent(t, dir, "*")
	must(t, os.Remove(dir+"/a"))
	if set.OnThisNode().UsesCopies() || len(set.data.GetCopies()) != 2 {
		t.Fatalf("want two blobs that are not used: %v", set.data)
	}
	must(t, os.RemoveAll(dir))
	set = set.OnThisNode()
	for record := range set.Records() {
		var got strings.Builder
		must(t, set.WriteCopy(t.Context(), record, &got))
		if f, _ := set.File(record); got.String() != content[f.Name] {
			t.Errorf("%s has %.20q", f.Name, got.String())
		}
	}
}

func TestDataIsSentWithinLimit(t *testing.T) {
	t.Parallel()
	dir := write(t, t.TempDir(), files{"t.csv": "a\n1\n", "large.bin": ""})
	must(t, os.Truncate(dir+"/large.bin", MaxSentBytes+1))
	for over, want := range map[string]string{"t.csv": "", "*.bin": dir + "/large.bin"} {
		if got := openSent(t, dir, over).data.GetSharedPath(); got != want {
			t.Errorf("%s: nodes need %q, want %q", over, got, want)
		}
	}
}
