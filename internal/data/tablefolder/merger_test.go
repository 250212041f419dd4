// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/internal/data/parquetpart"
	"github.com/volley-batch/volley/internal/testing/foreigntest"
)

func (l *forgetfulLab) wantCompacted(want Compacted) {
	l.Helper()
	if got, err := Compact(l.Context(), l.to); err != nil || got != want {
		l.Fatalf("%+v, %v, want %+v", got, err, want)
	}
}

func TestWhichFilesAreMerged(t *testing.T) {
	t.Parallel()
	const mib = 1 << 20
	for name, tt := range map[string]struct {
		rule  mergeRule
		sizes []int64
		want  []int
	}{
		"too few":                  {afterJob, []int64{1, 1, 1}, nil},
		"enough":                   {afterJob, []int64{1, 1000, mib - 1, 1}, []int{4}},
		"a larger one waits":       {afterJob, []int64{1, 1, 2 * mib, 1, 1}, []int{4}},
		"each size by itself":      {afterJob, []int64{1, 5 * mib, 1, 9 * mib, 1, 4 * mib, 1, 15 * mib}, []int{4, 4}},
		"all sizes on request":     {onRequest, []int64{1, 20 * mib}, []int{2}},
		"up to so many bytes":      {onRequest, slices.Repeat([]int64{30 * mib}, 9), []int{4, 4}},
		"up to so many row groups": {onRequest, slices.Repeat([]int64{1}, 600), []int{500, 100}},
	} {
		var files []*partFile
		for n, size := range tt.sizes {
			files = append(files, &partFile{id: uint64(n), size: size, schema: parquetpart.IntegerColumn("n")})
		}
		var got []int
		for _, group := range tt.rule.groupFiles(files) {
			got = append(got, len(group))
		}
		if diff := cmp.Diff(tt.want, got); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}

func TestJobsKeepTheirTableCompact(t *testing.T) {
	t.Parallel()
	l := newForgetfulLab(t, t.TempDir())
	l.compacts = true
	all := l.addDays(10)
	l.waitForVersions()
	if j := l.run(all, false); len(j.computed) > 0 || len(l.listFiles()) != 1 || l.countUnindexed() > 0 {
		t.Errorf("%v ran again, and there are %d files", j.computed, len(l.listFiles()))
	}
	j := l.run(records{3: 2}, true)
	l.wantRowsAside(j)
	if restored := l.restoreNewest(); restored.Rows != 1 || restored.Replaced != 2 {
		t.Errorf("%+v", restored)
	}
	l.wantRecords(all)
}

func TestMergeLeavesTheUsersFiles(t *testing.T) {
	t.Parallel()
	l := newForgetfulLab(t, t.TempDir())
	l.padding = checksumBytes
	all := l.addDays(5)
	parts := l.user.listParts()
	l.user.correct(parts[0])
	content := l.readFile(parts[1])
	content[0]++ // only the digest covers it
	l.writeFile(parts[1], content)
	l.user.addOwnFile()
	foreigntest.Plant(t, l.to, "part-merged.txt", stagingFolder+"/0-merged.staged")
	l.wantCompacted(Compacted{Before: 6, After: 4, Changed: 2})
	l.user.wantOwnFiles()
	if !slices.Equal(l.readFile(parts[1]), content) {
		t.Error("a changed part was touched")
	}
	content[0]--
	l.writeFile(parts[1], content)
	l.wantRecords(all)
}

func TestPartsWithoutDigestAreMergedOnlyOnRequest(t *testing.T) {
	t.Parallel()
	l := newForgetfulLab(t, t.TempDir())
	l.padding = checksumBytes
	all := l.addDays(4)
	l.must(os.RemoveAll(filepath.Join(l.to, digestFolder)))
	l.compacts = true
	l.run(all, false)
	l.wantCompacted(Compacted{Before: 4, After: 1, Kept: 4})
	if j := l.run(all, false); len(j.computed) > 0 || len(l.listKeptFiles()) != 4 {
		t.Errorf("%v ran again, and %v are kept", j.computed, l.listKeptFiles())
	}
	l.wantRecords(all)
}

func TestPartsWithOtherMetadataAreNotMerged(t *testing.T) {
	t.Parallel()
	l := newForgetfulLab(t, t.TempDir())
	l.addDays(2)
	l.padding = 1
	l.run(records{4: 4}, true)
	l.wantCompacted(Compacted{Before: 3, After: 2})
}

func TestCompactSparesARunningJob(t *testing.T) {
	t.Parallel()
	l := newForgetfulLab(t, t.TempDir())
	l.addDays(2)
	j := l.submit(records{4: 4}, true)
	l.wantCompacted(Compacted{Before: 2, After: 1}) // it has only staged a part
	p := NewPublisher(j.options)
	l.must(p.AddRows(j.message))
	l.must(p.Publish(t.Context()))
	if _, err := Compact(t.Context(), l.to); !errors.Is(err, ErrNotReady) {
		t.Error(err)
	}
	l.must(p.Finish(t.Context()))
	l.wantRecords(records{1: 1, 2: 1, 4: 4})
}

func TestCompactKeepsTheEmptyPart(t *testing.T) {
	t.Parallel()
	l := newForgetfulLab(t, t.TempDir())
	l.run(records{1: 3}, false)
	l.wantCompacted(Compacted{Before: 1, After: 1})
}

func TestChangedMergedFileStandsForItsParts(t *testing.T) {
	t.Parallel()
	for _, hasManifest := range []bool{true, false} {
		l := newForgetfulLab(t, t.TempDir())
		all := l.addDays(2)
		l.wantCompacted(Compacted{Before: 2, After: 1})
		l.user.correct(l.user.listParts()[0])
		if !hasManifest {
			l.must(os.Remove(filepath.Join(l.to, manifestFile)))
		}
		all[4] = 4
		l.run(records{4: 4}, true)
		l.wantRecords(all)
		l.run(records{2: 2}, true)
		l.wantRecords(records{2: 2, 4: 4})
		l.restoreNewest()
		l.wantRecords(all)
	}
}

func TestChangeAfterAKilledMergeDoublesNoRow(t *testing.T) {
	t.Parallel()
	for changed := range 3 {
		l := newForgetfulLab(t, t.TempDir())
		all := l.addDays(2)
		for steps := int64(1); len(l.user.listParts()) < 3; steps++ {
			l.compact(steps)
		}
		l.user.correct(l.user.listParts()[changed])
		corrected := l.user.readChangedParts()
		l.run(records{4: 4}, false)
		l.restoreNewest()
		all[4] = 4
		l.wantRecords(all)
		l.wantRows(corrected)
	}
}

func TestChangeOfWriterSetsMergedRowsAside(t *testing.T) {
	t.Parallel()
	l := newForgetfulLab(t, t.TempDir())
	all := l.addDays(3)
	l.wantCompacted(Compacted{Before: 3, After: 1})
	l.user.runWriter(records{7: 7})
	l.wantRecords(records{7: 7})
	l.restoreNewest()
	l.wantRecords(all)
}

//test:system
func TestRowsThatAChangedFileHasTooSurviveAKilledRewrite(t *testing.T) {
	t.Parallel()
	isDone := false
	for steps := int64(1); !isDone; steps++ {
		l := newForgetfulLab(t, t.TempDir())
		l.run(records{1: 1, 2: 2}, true)
		l.run(records{4: 4}, true)
		for early := int64(1); len(l.user.listParts()) < 3; early++ {
			l.compact(early)
		}
		l.user.correct(l.user.listParts()[2])
		l.run(records{1: 1, 2: 2, 4: 4}, false)
		l.wantCompacted(Compacted{Before: 2, After: 1})
		j := l.submit(records{2: 5}, true)
		isDone = l.publish(j, steps)
		l.publish(j, 1<<30)
		l.wantRecords(records{1: 1, 2: 5, 4: 4})
	}
}
