// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/internal/data/destination"
	"github.com/volley-batch/volley/internal/testing/waittest"
)

// waitForVersions returns when the files of the table are old enough to be recognised by a listing.
func (m *fakeMap) waitForVersions() {
	for _, folder := range []string{"", asideFolder, runFolder, fileListFolder} {
		waittest.Until(m.TB, "the files to have versions", func() bool {
			entries, err := destination.List(m.Context(), destination.Join(m.to, folder))
			m.must(err)
			return !slices.ContainsFunc(entries, func(e destination.Entry) bool { return e.Version == "" })
		})
	}
}

// countUnindexed returns how many footers a run would read.
func (m *fakeMap) countUnindexed() (count int) {
	l, err := listTable(m.Context(), m.to)
	m.must(err)
	stored, err := readManifest(m.Context(), m.to)
	m.must(err)
	for _, f := range slices.Concat(l.files, l.aside) {
		if !stored.index.complete(f, new(schemaSet)) {
			count++
		}
	}
	return count
}

func newIndexedLab(t *testing.T) *forgetfulLab {
	t.Helper()
	l := newForgetfulLab(t, t.TempDir())
	l.run(records{1: 1, 2: 2, 4: 4, 5: 5, 7: 7, 8: 8}, false)
	l.run(records{2: 5}, true)
	l.waitForVersions()
	l.run(records{2: 5}, true)
	if count := l.countUnindexed(); count > 0 {
		t.Fatalf("the index lacks %d files", count)
	}
	return l
}

func TestDamagedIndexOnlyCostsReads(t *testing.T) {
	t.Parallel()
	l := newIndexedLab(t)
	readInventory := func() []byte {
		opened, err := Inspect(t.Context(), l.options().Options)
		l.must(err)
		return opened.Inventory.Encode()
	}
	indexed := readInventory()
	m, err := readManifest(t.Context(), l.to)
	l.must(err)
	for at := range m.EncodedIndex {
		damaged := slices.Clone(m.EncodedIndex)
		damaged[at] ^= 1
		if x := decodeIndex(damaged); len(x.Files) > 0 && !cmp.Equal(x, m.index) {
			t.Fatalf("damage at byte %d is believed", at)
		}
	}
	l.must(os.Remove(filepath.Join(l.to, manifestFile)))
	if !slices.Equal(readInventory(), indexed) {
		t.Error("the footers say something else than the index")
	}
}

func TestIndexDoesNotHideAChangeThatKeepsSizeAndTime(t *testing.T) {
	t.Parallel()
	l := newIndexedLab(t)
	part := l.user.listParts()[0]
	before, err := os.Stat(part)
	l.must(err)
	content := l.readFile(part)
	content[0]++
	l.must(os.WriteFile(part, content, 0o600))
	l.must(os.Chtimes(part, before.ModTime(), before.ModTime()))
	l.waitForVersions()
	if j := l.submit(records{10: 10}, true); len(j.opened.ChangedStaying) != 1 || l.countUnindexed() != 2 { // one is staged
		t.Errorf("%+v", j.opened)
	}
}
