// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/parquet-go/parquet-go"

	"github.com/volley-batch/volley/internal/data/export"
	"github.com/volley-batch/volley/internal/sys/atomicfile"
	"github.com/volley-batch/volley/internal/testing/foreigntest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestWhichWholeFilesStay(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		facts wholeFileFacts
		stays bool
	}{
		"of other records":        {wholeFileFacts{hasRows: true, hasKnownRecords: true}, true},
		"of a replaced record":    {wholeFileFacts{hasRows: true, hasKnownRecords: true, hasReplacedRecord: true, wasBesideRestored: true}, false},
		"unreadable":              {wholeFileFacts{hasKnownRecords: true}, false},
		"the user's own":          {wholeFileFacts{hasRows: true, isForeign: true, hasReplacedRecord: true}, true},
		"of unknown records":      {wholeFileFacts{hasRows: true}, false},
		"of the restored table":   {wholeFileFacts{hasRows: true, wasBesideRestored: true}, true},
		"in the way of a restore": {wholeFileFacts{hasRows: true, hasKnownRecords: true, isInTheWay: true}, false},
	} {
		if stays := tt.facts.staysInTable(); stays != tt.stays {
			t.Errorf("%s: %t", name, stays)
		}
	}
}

func TestChangedPartStaysUntilItsRecordsRunAgain(t *testing.T) {
	t.Parallel()
	for name, prepare := range map[string]func(*forgetfulLab){
		"with a manifest":         func(*forgetfulLab) {},
		"of an older program":     func(l *forgetfulLab) { l.must(os.Remove(filepath.Join(l.to, manifestFile))) },
		"with a damaged manifest": func(l *forgetfulLab) { l.must(os.Truncate(filepath.Join(l.to, manifestFile), 9)) },
		"in a copy of the folder": func(l *forgetfulLab) {
			original := os.DirFS(l.to)
			l.to = l.TempDir()
			l.must(os.CopyFS(l.to, original))
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := newForgetfulLab(t, t.TempDir())
			l.run(records{1: 1}, true)
			l.run(records{2: 2}, true)
			prepare(l)
			l.user.merge(l.user.listParts()...)
			if j := l.run(records{4: 4}, true); len(j.opened.ChangedStaying) != 1 || j.history.StayingRows != 3 {
				t.Errorf("%+v", j.opened)
			}
			l.wantRecords(records{1: 1, 2: 2, 4: 4})
			if j := l.run(records{2: 5}, true); len(j.opened.ChangedLeaving) != 1 || j.dropped != 3 || j.opened.KeptRows != 3 {
				t.Errorf("%+v", j.opened)
			}
			l.wantRecords(records{2: 5, 4: 4})
			l.restoreNewest()
			l.wantRecords(records{1: 1, 2: 2, 4: 4})
		})
	}
}

func TestPartThatIsMovedAwayAndBack(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		isChanged, adds bool
		meanwhile, want records
		dropped         uint64
	}{
		"other records were added":   {adds: true, meanwhile: records{4: 4}, want: records{1: 1, 2: 2, 4: 4, 7: 7}},
		"one record was replaced":    {adds: true, meanwhile: records{2: 5}, want: records{1: 1, 2: 5, 7: 7}, dropped: 2},
		"the table was replaced":     {meanwhile: records{4: 4}, want: records{4: 4, 7: 7}, dropped: 3},
		"changed, others were added": {isChanged: true, adds: true, meanwhile: records{4: 4}, want: records{1: 1, 2: 2, 4: 4, 7: 7}},
		"changed, one was replaced":  {isChanged: true, adds: true, meanwhile: records{2: 5}, want: records{2: 5, 7: 7}, dropped: 3},
	} {
		t.Run(name, func(t *testing.T) {
			l := newForgetfulLab(t, t.TempDir())
			l.run(records{1: 1, 2: 2}, true)
			part := l.user.listParts()[0]
			if tt.isChanged {
				l.user.correct(part)
			}
			away := filepath.Join(t.TempDir(), "part")
			l.must(os.Rename(part, away))
			l.run(tt.meanwhile, tt.adds)
			l.run(records{7: 7}, true)
			l.must(os.Rename(away, part))
			if j := l.run(records{7: 7}, true); j.dropped != tt.dropped {
				t.Errorf("the plan drops %d rows", j.dropped)
			}
			l.run(records{7: 7}, true)
			l.wantRecords(tt.want)
		})
	}
}

func TestPartWithAnotherPartNameDoublesNoRow(t *testing.T) {
	t.Parallel()
	for _, name := range []string{changedPartName(1), changedPartName(99)} {
		l := newForgetfulLab(t, t.TempDir())
		l.run(records{1: 1, 2: 2}, true)
		l.must(os.Rename(l.user.listParts()[0], filepath.Join(l.to, name)))
		l.run(records{4: 4}, true)
		l.wantRecords(records{1: 1, 2: 2, 4: 4})
		l.run(records{1: 1, 2: 2}, true)
		l.wantRecords(records{1: 1, 2: 2, 4: 4})
		if kept := l.listKeptFiles(); len(kept) != 1 {
			t.Errorf("%s: %v are kept", name, kept)
		}
	}
}

func TestPartThatIsChangedDuringAJobIsKept(t *testing.T) {
	t.Parallel()
	l := newForgetfulLab(t, t.TempDir())
	l.run(records{1: 1}, false)
	j := l.submit(records{2: 2}, false)
	p := NewPublisher(j.options)
	l.must(p.AddRows(j.message))
	_, err := p.scanFolder(t.Context())
	l.must(err)
	l.user.correct(l.user.listParts()[0])
	l.must(p.Publish(t.Context()))
	l.user.waitAWeek()
	l.must(p.Finish(t.Context()))
	l.wantRecords(records{2: 2})
	l.user.wantOwnFiles()
}

func TestChangedPartOfAnotherTypeComesBack(t *testing.T) {
	t.Parallel()
	l := newForgetfulLab(t, t.TempDir())
	l.run(records{1: 1}, true)
	l.run(records{2: 1}, true)
	var content bytes.Buffer
	l.must(parquet.Write(&content, []struct{ Content string }{{"text"}}))
	l.writeFile(l.user.listParts()[0], content.Bytes())
	l.run(records{4: 4}, false)
	if restored := l.restoreNewest(); restored.Rows != 2 || len(l.listFiles()) != 3 {
		t.Errorf("%+v", restored)
	}
}

func TestOnlyVolleysFilesExpire(t *testing.T) {
	t.Parallel()
	l := newForgetfulLab(t, t.TempDir())
	for key := range uint64(4) {
		l.run(records{key: 1}, true)
	}
	parts := l.user.listParts()
	l.user.correct(parts[0])
	l.must(os.Truncate(parts[1], 20))
	fresh := l.submit(records{7: 7}, false)
	fresh.message.Run.Facts = &volleyv1.RunFacts{IsFresh: true}
	l.publish(fresh, 1<<30)
	l.user.waitAWeek()
	_, err := NewPublisher(fresh.options).scanFolder(t.Context()) // the manifest learns the new names
	l.must(err)
	changedAside := l.user.listPaths(asideFolder, ".aside")[0]
	l.user.correct(changedAside)
	changedKey := l.user.readRows(changedAside)[0].Key
	l.run(records{8: 8}, true)
	if s, err := Summarize(t.Context(), l.to); err != nil || len(s.Drops[0].KeptFiles) != 3 || len(s.Drops[0].files) != 3 {
		t.Fatalf("%+v, %v", s, err)
	}
	l.restoreNewest()
	l.run(records{10: 10}, true)
	l.wantRecords(records{0: 1, changedKey: 1, 7: 7, 8: 8, 10: 10})
	l.user.wantOwnFiles()
}

func TestOnlyVolleysMarkersAreRemoved(t *testing.T) {
	t.Parallel()
	m := newFakeMap(t, t.TempDir())
	own := filepath.Join(m.to, receiptFolder, "0.marker")
	m.writeFile(own, nil)
	for range keptMarkers + 1 {
		_, err := Open(t.Context(), m.options().Options)
		m.must(err)
	}
	if left, _ := filepath.Glob(filepath.Join(m.to, receiptFolder, "*.marker")); len(left) != keptMarkers+1 || left[0] != own {
		t.Error(left)
	}
}

func TestOnlyAbandonedWritesAreRemoved(t *testing.T) {
	t.Parallel()
	m := newFakeMap(t, t.TempDir())
	staging := filepath.Join(m.to, stagingFolder)
	foreigntest.Plant(t, staging, ".part-00000.parquet.crc", ".part-NOTES", "mine.staged")
	beginWrite := func(modified time.Time) string {
		f, err := atomicfile.Create(StagedPath(m.to, m.job, 1), 0o600)
		m.must(err)
		t.Cleanup(func() { f.Discard() })
		m.must(os.Chtimes(f.Name(), modified, modified))
		return f.Name()
	}
	abandoned := beginWrite(time.Now().Add(-2 * time.Hour))
	running := beginWrite(time.Now())
	m.must(m.finish())
	if left, _ := filepath.Glob(filepath.Join(staging, "*")); slices.Contains(left, abandoned) || !slices.Contains(left, running) {
		t.Errorf("%v are left, want %s and not %s", left, running, abandoned)
	}
}

func TestWriterDeletesOnlyWhatItHasWritten(t *testing.T) {
	t.Parallel()
	const (
		first  = `{"n":1}`
		second = `{"n":2}`
		third  = `{"n":3}`
	)
	for name, tt := range map[string]struct {
		edit func(l *forgetfulLab, parts []string)
		next []string
	}{
		"a correction of the same size": {func(l *forgetfulLab, parts []string) { l.writeFile(parts[0], []byte(`{"n":7}`+"\n")) }, []string{third}},
		"merged parts": {func(l *forgetfulLab, parts []string) {
			l.writeFile(parts[0], append(l.readFile(parts[0]), l.readFile(parts[1])...))
			l.must(os.Remove(parts[1]))
		}, []string{first, second, third}},
		"a receipt of an older program": {func(l *forgetfulLab, parts []string) {
			receipt := folder(l.to).receiptPath(filepath.Base(parts[0]))
			older, _, _ := bytes.Cut(l.readFile(receipt), []byte(`,"size"`))
			l.writeFile(receipt, append(older, '}'))
		}, []string{second}},
	} {
		t.Run(name, func(t *testing.T) {
			l := newForgetfulLab(t, t.TempDir())
			o := optionsFor(l.to, export.JSONL)
			l.must(writeRounds(o, []string{`{"n":0}`}))
			l.must(writeRounds(o, []string{first}, []string{second}, []string{third}))
			tt.edit(l, partsIn(l.to))
			before := sortedLines(l.to)
			l.must(writeRounds(o, tt.next))
			if drops, err := ListDrops(t.Context(), l.to); len(drops) != 1 || len(drops[0].KeptFiles) != 1 || !slices.Equal(sortedLines(l.to), tt.next) {
				t.Fatalf("%+v, %v, and the table has %v", drops, err, sortedLines(l.to))
			}
			l.restoreNewest()
			if got := sortedLines(l.to); !slices.Equal(got, before) {
				t.Errorf("restored %v, want %v", got, before)
			}
		})
	}
}

func TestChangeOfWriterCanBeUndoneUntilItExpires(t *testing.T) {
	t.Parallel()
	l := newForgetfulLab(t, t.TempDir())
	l.must(writeRounds(optionsFor(l.to, export.JSONL), []string{`{"n":1}`}, []string{`{"n":2}`}))
	l.run(records{1: 1}, true)
	if restored := l.restoreNewest(); restored.Rows != 2 || restored.Replaced != 1 || len(sortedLines(l.to)) != 2 {
		t.Fatalf("%+v, and the table has %v", restored, sortedLines(l.to))
	}
	l.restoreNewest()
	l.wantRecords(records{1: 1})
	l.writeFile(l.user.listPaths(asideFolder, ".whole")[0], []byte(`{"n":7}`+"\n"))
	l.user.waitAWeek()
	l.run(records{1: 1}, true)
	l.restoreNewest()
	if got := sortedLines(l.to); !slices.Equal(got, []string{`{"n":7}`}) {
		t.Errorf("a week later, %v comes back", got)
	}
}
