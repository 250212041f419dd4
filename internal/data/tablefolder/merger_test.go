// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"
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
		if diff := cmp.Diff(tt.want, countGrouped(tt.rule, tt.sizes, 0)); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}

func TestOnlyNeighboursAreMergedInAnOrderedTable(t *testing.T) {
	t.Parallel()
	const mib = 1 << 20
	for name, tt := range map[string]struct {
		rule  mergeRule
		sizes []int64
		want  []int
	}{
		"a larger one is between":  {afterJob, []int64{1, 1, 2 * mib, 1, 1}, nil},
		"a larger one waits":       {afterJob, []int64{2 * mib, 1, 1, 1, 1}, []int{4}},
		"smaller ones come along":  {afterJob, []int64{mib, 1, mib, 1, mib, 1, mib, 5 * mib}, []int{7}},
		"each side of a large one": {onRequest, []int64{1, 20 * mib, 40 * mib, 1, 1, 1, 40 * mib, 1}, []int{2, 3}},
		"up to so many bytes":      {onRequest, slices.Repeat([]int64{30 * mib}, 9), []int{4, 4}},
	} {
		if diff := cmp.Diff(tt.want, countGrouped(tt.rule, tt.sizes, 100)); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}

// countGrouped returns the number of files in each merge. Their first records are step apart.
func countGrouped(rule mergeRule, sizes []int64, step uint64) (counts []int) {
	var files []*partFile
	for n, size := range sizes {
		files = append(files, &partFile{id: uint64(n), firstRecord: uint64(n) * step, size: size, schema: parquetpart.IntegerColumn("n")})
	}
	for _, group := range rule.groupFiles(files, slices.DeleteFunc(slices.Clone(files), func(f *partFile) bool { return !isSmall(f) })) {
		counts = append(counts, len(group))
	}
	return counts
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

// newLabWithMergedPart returns a table in one file, and the path and content of a file with the records 1 and 2 that
// was merged into it. With isMerged, that was a merged file itself.
func newLabWithMergedPart(t *testing.T, isMerged bool) (l *forgetfulLab, path string, content []byte) {
	t.Helper()
	l = newLabWithLargeParts(t)
	l.run(records{1: 1, 2: 2}, true)
	l.run(records{8: 8}, true)
	if isMerged {
		l.compact(1 << 30)
	}
	path = l.user.listParts()[0]
	content = l.readFile(path)
	l.run(records{4: 4}, true)
	l.compact(1 << 30)
	return l, path, content
}

//test:system
func TestFileThatReturnsAfterAMergeDoublesNoRow(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		// meanwhile is added after the merge.
		meanwhile                         records
		isLate, isChanged, isOtherChanged bool
		mayCompact, keepsTheUsersChange   bool
	}{
		"from a backup":                  {mayCompact: true},
		"from a backup, outdated":        {meanwhile: records{2: 5}},
		"from an old backup, outdated":   {meanwhile: records{2: 5}, isLate: true},
		"saved back late, outdated":      {meanwhile: records{2: 5}, isLate: true, isChanged: true, mayCompact: true},
		"saved back":                     {isChanged: true, keepsTheUsersChange: true},
		"saved back after other records": {meanwhile: records{5: 5}, isChanged: true, keepsTheUsersChange: true},
		"saved back, outdated":           {meanwhile: records{2: 5}, isChanged: true, mayCompact: true},
		"saved back beside a change":     {isChanged: true, isOtherChanged: true, mayCompact: true},
	} {
		for _, isMerged := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", merged=", isMerged), func(t *testing.T) {
				t.Parallel()
				l, path, content := newLabWithMergedPart(t, isMerged)
				all := records{1: 1, 2: 2, 4: 4, 7: 7, 8: 8}
				if tt.meanwhile != nil {
					l.run(tt.meanwhile, true)
					l.compact(1 << 30)
					maps.Copy(all, tt.meanwhile)
				}
				if tt.isLate {
					l.user.waitAWeek()
					l.run(records{4: 4}, true)
				}
				if tt.isOtherChanged {
					l.user.correct(l.user.listParts()[0])
				}
				l.writeFile(path, content)
				if tt.isChanged {
					l.user.correct(path)
				}
				before := l.user.listParts()
				_, err := Compact(t.Context(), l.to)
				isRefused := errors.Is(err, ErrNotReady) && slices.Equal(before, l.user.listParts())
				if isRefused == tt.mayCompact {
					t.Errorf("Compact: %v", err)
				}
				for range 2 {
					if j := l.run(records{7: 7}, true); len(j.opened.Foreign) > 0 {
						t.Errorf("%v count as the user's own", j.opened.Foreign)
					}
					l.wantRecords(all)
				}
				if slices.Contains(l.user.listParts(), path) != tt.keepsTheUsersChange {
					t.Errorf("the table has %v", l.user.listParts())
				}
				l.compact(1 << 30)
				l.run(all, false)
				l.wantRecords(all)
				l.user.wantOwnFiles()
			})
		}
	}
}

func TestMergedFileThatIsMovedAwayAndBack(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		leave, edit func(l *forgetfulLab, path string)
		want        Compacted
	}{
		"as it was":           {leave: moveAway, want: Compacted{Before: 3, After: 1}},
		"after a change":      {leave: func(l *forgetfulLab, path string) { l.user.correct(path) }, want: Compacted{Before: 3, After: 1}},
		"with a small change": {leave: moveAway, edit: changeFirstByte, want: Compacted{Before: 3, After: 2}},
		"with a correction":   {leave: moveAway, edit: func(l *forgetfulLab, path string) { l.user.correct(path) }, want: Compacted{Before: 3, After: 2, Changed: 1}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newLabWithLargeParts(t)
			l.addDays(2)
			l.wantCompacted(Compacted{Before: 2, After: 1})
			path := l.user.listParts()[0]
			content := l.readFile(path)
			tt.leave(l, path)
			l.run(records{4: 4}, true)
			l.user.waitAWeek()
			l.run(records{5: 5}, true)
			l.writeFile(path, content)
			if tt.edit != nil {
				tt.edit(l, path)
			}
			if j := l.run(records{5: 5}, true); j.dropped > 0 {
				t.Errorf("%d rows are dropped", j.dropped)
			}
			l.wantCompacted(tt.want)
		})
	}
}

func moveAway(l *forgetfulLab, path string) { l.must(os.Remove(path)) }

// changeFirstByte makes a change that only the digest shows.
func changeFirstByte(l *forgetfulLab, path string) {
	content := l.readFile(path)
	content[0]++
	l.writeFile(path, content)
}

func TestFormerFilesAreForgotten(t *testing.T) {
	t.Parallel()
	l, _, _ := newLabWithMergedPart(t, true)
	l.user.waitAWeek()
	l.run(records{5: 5}, true)
	m, err := readManifest(t.Context(), l.to)
	if digests := l.user.listPaths(digestFolder, ""); err != nil || len(m.Former) > 0 || len(digests) != 2 {
		t.Errorf("%v and %v are left: %v", m.Former, digests, err)
	}
}

//test:system
func TestJobSucceedsWithoutItsMerge(t *testing.T) {
	t.Parallel()
	failures := 0
	hasFailed := true
	for step := int64(1); hasFailed; step++ {
		l := newForgetfulLab(t, t.TempDir())
		all := l.addDays(3)
		all[4] = 1
		l.compacts = true
		j := l.submit(records{4: 1}, true)
		var taken atomic.Int64
		var told error
		j.options.OnFailedMerge = func(err error) { told = err }
		j.options.CheckLease = func(context.Context) error {
			if len(l.user.listPaths("", ".parquet")) < 4 && taken.Load() == 0 { // the merge is the next to ask
				return nil
			}
			if taken.Add(1) == step {
				return syscall.ENOSPC
			}
			return nil
		}
		p := NewPublisher(j.options)
		l.must(p.AddRows(j.message))
		err := p.Finish(t.Context())
		hasFailed = errors.Is(told, syscall.ENOSPC)
		if hasFailed {
			failures++
			l.must(err)
		}
		l.wantRecords(all)
		if staged := l.user.listPaths(stagingFolder, ""); len(staged) > 0 {
			t.Errorf("%v are left", staged)
		}
	}
	if failures < 7 { // staging, manifest, move, and four removals
		t.Errorf("only %d steps of the merge may fail", failures)
	}
}

//test:system
func TestKilledRewriteOfAMergedFileBlamesNobody(t *testing.T) {
	t.Parallel()
	for name, next := range map[string]records{"again": {2: 5}, "undone": {2: 2}, "other records": {7: 7}} {
		isDone := false
		for steps := int64(1); !isDone; steps++ {
			l, _, _ := newLabWithMergedPart(t, false)
			isDone = l.publish(l.submit(records{2: 5}, true), steps)
			if h := l.run(next, true).history; h.HasCopiedRows || h.HasDoubledRows {
				t.Errorf("%s, after %d steps: %+v", name, steps, h)
			}
			all := l.readRecords()
			if _, hasRecord := all[2]; len(all) < 4 || (!hasRecord && next[2] > 0) {
				t.Errorf("%s, after %d steps: the table has %v", name, steps, all)
			}
			all[10] = 10
			if j := l.run(records{10: 10}, true); j.history.HasResurfacedRows {
				t.Errorf("%s, after %d steps: the run after the next finds dropped rows", name, steps)
			}
			l.wantRecords(all)
		}
	}
}

func TestMergeKeepsWhoMayRead(t *testing.T) {
	t.Parallel()
	l := newForgetfulLab(t, t.TempDir())
	l.run(records{1: 1, 2: 2}, true)
	for key := range uint64(3) {
		l.run(records{4 + key: 1}, true)
	}
	modes := []fs.FileMode{0o660, 0o660, 0o600, 0o600}
	group := findOtherGroup()
	for n, path := range l.user.listParts() {
		l.must(errors.Join(os.Chmod(path, modes[n]), os.Chown(path, -1, group)))
	}
	l.wantCompacted(Compacted{Before: 4, After: 2})
	l.run(records{2: 3, 5: 3}, true)
	for _, path := range slices.Concat(l.user.listParts(), l.user.listPaths(asideFolder, "")) {
		info, err := os.Stat(path)
		l.must(err)
		want := modes[l.user.readRows(path)[0].Version-2] // the first job is 2
		if got := int(info.Sys().(*syscall.Stat_t).Gid); info.Mode() != want || (want == 0o660 && got != group) {
			t.Errorf("%s has %v and the group %d, want %v and %d", path, info.Mode(), got, want, group)
		}
	}
}

// findOtherGroup returns one that this process may give to files, and if it can, not the one that they get anyway.
func findOtherGroup() int {
	if os.Geteuid() == 0 {
		return 12345
	}
	groups, _ := os.Getgroups()
	return append(slices.DeleteFunc(groups, func(g int) bool { return g == os.Getegid() }), os.Getegid())[0]
}

func TestMergeKeepsTheOrderOfRows(t *testing.T) {
	t.Parallel()
	for name, edit := range map[string]func(l *forgetfulLab, path string){
		"a changed part": func(l *forgetfulLab, path string) { l.user.correct(path) },
		"a small change": changeFirstByte,
		"another mode":   func(l *forgetfulLab, path string) { l.must(os.Chmod(path, 0o400)) },
	} {
		l := newLabWithLargeParts(t)
		source := records{}
		for key := range uint64(20) {
			source[key] = 1
		}
		l.run(source, false)
		before := l.user.listParts()
		edit(l, before[2])
		_, err := Compact(t.Context(), l.to)
		if after := l.user.listPaths("", ".parquet"); err != nil || len(after) != 3 || after[1] != before[2] {
			t.Errorf("%s: %v became %v: %v", name, before, after, err)
		}
	}
}

func TestUserMergesAPartThatWasSavedBack(t *testing.T) {
	t.Parallel()
	l, path, content := newLabWithMergedPart(t, false)
	l.writeFile(path, content)
	l.user.correct(path)
	for _, key := range []uint64{5, 7} { // each time into the new part, which comes before the merged file
		before := l.user.listParts()
		l.run(records{key: key}, true)
		into := slices.DeleteFunc(l.user.listParts(), func(part string) bool { return slices.Contains(before, part) })[0]
		l.user.merge(into, path)
		path = into
	}
	l.run(records{1: 4}, true)
	l.wantRecords(records{1: 4, 4: 4, 8: 8})
}
