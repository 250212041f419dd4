// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"bytes"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/volley-batch/volley/internal/testing/foreigntest"
)

func newLabWithLargeParts(t *testing.T) *forgetfulLab {
	t.Helper()
	l := newForgetfulLab(t, t.TempDir())
	l.padding = checksumBytes
	return l
}

// correctInPlace changes the Version of all rows, but neither the size of a part nor its end.
func correctInPlace(l *forgetfulLab, path string) {
	before := l.readFile(path)
	rows := l.user.readRows(path)
	for i := range rows {
		rows[i].Version += 1000
	}
	after := l.encodePart(rows)
	if len(after) != len(before) || !bytes.Equal(checksummedEnd(after), checksummedEnd(before)) {
		l.Fatal("the checksum covers the correction")
	}
	l.writeFile(path, after)
}

func TestLargePartIsDeletedOnlyWithItsDigest(t *testing.T) {
	t.Parallel()
	all := records{1: 1, 2: 2}
	for fate, sources := range map[string][]records{
		"rewritten":          {{1: 1}},
		"expired":            {{4: 4}},
		"taken back":         {{4: 4}, all, {1: 1}},
		"taken back in part": {{4: 4}, {1: 1}},
	} {
		for name, tt := range map[string]struct {
			edit func(l *forgetfulLab, part string)
			kept int
		}{
			"unchanged":           {func(*forgetfulLab, string) {}, 0},
			"corrected":           {correctInPlace, 1},
			"of an older program": {func(l *forgetfulLab, _ string) { l.must(os.RemoveAll(filepath.Join(l.to, digestFolder))) }, 1},
		} {
			t.Run(name+", "+fate, func(t *testing.T) {
				l := newLabWithLargeParts(t)
				l.run(all, false)
				part := l.user.listParts()[0]
				tt.edit(l, part)
				content := l.readFile(part)
				foreigntest.Plant(t, filepath.Join(l.to, digestFolder), "mine.xxh64")
				for _, source := range sources {
					l.wantRowsAside(l.run(source, false))
					l.wantRecords(source)
				}
				l.user.waitAWeek()
				l.run(records{7: 7}, true)
				kept := l.listKeptFiles()
				if aside := l.user.listPaths(asideFolder, ""); len(kept) != tt.kept || !slices.Equal(aside, kept) {
					t.Fatalf("%v are set aside, and %v kept", aside, kept)
				}
				if len(kept) > 0 && !bytes.Equal(l.readFile(kept[0]), content) {
					t.Errorf("%s is not the part", kept[0])
				}
				if digests := l.user.listPaths(digestFolder, ""); len(kept) == 0 && len(digests) != len(l.user.listParts())+1 {
					t.Errorf("%v are left for %v", digests, l.user.listParts())
				}
			})
		}
	}
}

func TestPartThatIsCorrectedInPlaceIsRestored(t *testing.T) {
	t.Parallel()
	l := newLabWithLargeParts(t)
	l.run(records{1: 1, 2: 2}, false)
	correctInPlace(l, l.user.listParts()[0])
	corrected := l.user.readTable()
	l.run(records{4: 4}, false)
	l.user.waitAWeek()
	l.run(records{4: 4}, false)
	l.restoreNewest()
	l.wantRecords(records{1: 1, 2: 2, 4: 4})
	l.wantRows(corrected)
}

func TestPublisherBelievesTheDigestOfATask(t *testing.T) {
	t.Parallel()
	l := newLabWithLargeParts(t)
	j := l.submit(records{1: 1, 2: 2}, false)
	staged := StagedPath(l.to, l.job, l.lastPart)
	l.must(StoreDigest(t.Context(), l.to, l.lastPart, bytes.NewReader(l.readFile(staged))))
	correctInPlace(l, staged)
	l.publish(j, 1<<30)
	l.run(records{1: 1}, false)
	l.restoreNewest()
	l.wantRecords(records{1: 1, 2: 2})
	if kept := l.listKeptFiles(); len(kept) != 1 {
		t.Errorf("%v are kept", kept)
	}
}

func TestHasherFindsTheEndWithWritesOfAnySize(t *testing.T) {
	t.Parallel()
	content := make([]byte, 5*checksumBytes+7)
	_, _ = rand.NewChaCha8([32]byte{}).Read(content)
	for _, size := range []int{1, 1000, checksumBytes, checksumBytes + 1, len(content)} {
		hasher := newPartHasher()
		for chunk := range slices.Chunk(content, size) {
			_, _ = hasher.Write(chunk)
		}
		if hashTail(hasher.size, hasher.tail) != hashTail(int64(len(content)), content) {
			t.Errorf("writes of %d bytes give another end", size)
		}
	}
}
