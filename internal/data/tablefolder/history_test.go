// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/parquet-go/parquet-go"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/data/destination"
	"github.com/volley-batch/volley/internal/data/export"
	"github.com/volley-batch/volley/internal/data/inventory"
	"github.com/volley-batch/volley/internal/data/objstore/s3test"
	"github.com/volley-batch/volley/internal/data/rows"
	"github.com/volley-batch/volley/internal/testing/longtest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// records have their content by key. A record has content % 3 rows.
type records map[uint64]uint64

func (r records) withRows() records {
	some := maps.Clone(r)
	maps.DeleteFunc(some, func(_, content uint64) bool { return content%3 == 0 })
	return some
}

// keyedRow has as its Version the job that has computed it, unless a user has corrected that.
type keyedRow struct{ Key, Content, Number, Version uint64 }

// forgetfulLab runs jobs whose coordinator knows no earlier job, so all that they reuse is the folder's.
type forgetfulLab struct {
	*fakeMap
	clock int64
	blobs map[string][]byte
	user  *tableUser
	// padding is the number of bytes that tasks add to their footers. With checksumBytes, no checksum covers a row.
	padding int
}

func newForgetfulLab(t *testing.T, to string) *forgetfulLab {
	t.Helper()
	l := &forgetfulLab{fakeMap: newFakeMap(t, to), clock: time.Now().Add(-time.Hour).UnixMilli(), blobs: map[string][]byte{}}
	l.user = &tableUser{lab: l, written: map[string]bool{}, restored: map[string]bool{}}
	return l
}

func (l *forgetfulLab) storePiece(keys []uint64, identify func(key uint64) uint64) []*volleyv1.IdentityPiece {
	var content []byte
	for _, key := range keys {
		content = binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint64(content, identify(key)), 0)
	}
	digest := sha256.Sum256(content)
	l.blobs[string(digest[:])] = content
	return []*volleyv1.IdentityPiece{{Digest: digest[:], Records: uint32(len(keys))}}
}

// plannedJob has been submitted, and its tasks have run.
type plannedJob struct {
	options PublisherOptions
	message *volleyv1.FollowPartsResponse
	history *History
	opened  *Opened
	// dropped is the number of rows that its plan announces.
	dropped uint64
	// computed are the keys of the records that have run.
	computed []uint64
}

func (j *plannedJob) addReceipt(r inventory.ReceiptRun) {
	j.message.Run.Receipts = append(j.message.Run.Receipts, inventory.AppendReceipt(nil, r))
	if r.Rows > 0 {
		j.message.Parts = append(j.message.Parts, &volleyv1.PartSelection{Part: r.Part, Rows: []uint64{r.FirstRow, r.RowRun().Count}, FirstRecord: r.FirstRecord})
	}
}

func (l *forgetfulLab) submit(source records, adds bool) *plannedJob {
	l.Helper()
	keys := slices.Sorted(maps.Keys(source))
	data := &volleyv1.DataSet{
		Records: uint64(len(keys)), Keys: l.storePiece(keys, func(key uint64) uint64 { return key }),
		Identities: l.storePiece(keys, func(key uint64) uint64 { return (key+1)<<32 | source[key] }),
	}
	spec := &volleyv1.JobSpec{Results: &volleyv1.ResultTable{Adds: adds}, Space: &volleyv1.Space{Kind: &volleyv1.Space_Map{Map: &volleyv1.Map{Data: data}}}}
	encoded, err := proto.Marshal(spec)
	l.must(err)
	l.clock++
	l.job++
	j := &plannedJob{options: l.options(), message: &volleyv1.FollowPartsResponse{StartsOver: true, Run: &volleyv1.TableRun{Spec: encoded, StartsOver: true}}}
	j.options.SubmittedAt = l.clock
	j.options.Adds = adds
	j.options.Spec = spec
	j.options.Owner.Cluster = fmt.Sprint("cluster ", l.job)
	j.options.HasProgramOf = func(*volleyv1.JobSpec) bool { return true }
	j.options.ReadBlob = func(_ context.Context, digest []byte, w io.Writer) error {
		if !bytes.Equal(digest, data.Keys[0].Digest) && !bytes.Equal(digest, data.Identities[0].Digest) {
			return fs.ErrNotExist
		}
		_, err := w.Write(l.blobs[string(digest)])
		return err
	}
	opened, err := Open(l.Context(), j.options.Options)
	l.must(err)
	j.history = opened.History
	j.opened = opened
	j.dropped = opened.Inventory.PublishedRows() - j.history.StayingRows
	l.runTasks(j, keys, source, l.reuseRows(j, opened))
	return j
}

// reuseRows does what the planner does, and returns the numbers of the records.
func (l *forgetfulLab) reuseRows(j *plannedJob, opened *Opened) map[uint64]bool {
	done := map[uint64]bool{}
	for _, isPublished := range []bool{true, false} {
		for _, run := range opened.History.Runs {
			var receipts []inventory.ReceiptRun
			l.must(inventory.EachGroup(bytes.Join(run.GetReceipts(), nil), sharding.MaxRecords, func(g inventory.ReceiptGroup) {
				if g.Rows == 0 || opened.Inventory.Parts[g.Part].IsPublished == isPublished {
					receipts = slices.AppendSeq(receipts, g.Runs())
				}
			}))
			for _, r := range receipts {
				for n := range r.Records {
					one := inventory.ReceiptRun{FirstRecord: r.FirstRecord + n, Receipt: r.Slice(n, 1)}
					if !done[one.FirstRecord] && opened.Inventory.HasRows(one.Part, one.RowRun()) {
						done[one.FirstRecord] = true
						j.addReceipt(one)
						if isPublished {
							j.dropped -= one.Rows
						}
					}
				}
			}
		}
	}
	return done
}

func (l *forgetfulLab) runTasks(j *plannedJob, keys []uint64, source records, done map[uint64]bool) {
	const recordsOfPart = 4
	var todo []uint64
	for record := range uint64(len(keys)) {
		if !done[record] {
			todo = append(todo, record)
		}
	}
	for shard := range slices.Chunk(todo, recordsOfPart) {
		l.lastPart++
		var table []keyedRow
		for _, record := range shard {
			key := keys[record]
			j.computed = append(j.computed, key)
			j.addReceipt(inventory.ReceiptRun{FirstRecord: record, Receipt: rows.Receipt{Part: l.lastPart, FirstRow: uint64(len(table)), Rows: source[key] % 3, Records: 1}})
			for n := range source[key] % 3 {
				table = append(table, keyedRow{key, source[key], n, l.job})
			}
		}
		l.writeFile(StagedPath(l.to, l.job, l.lastPart), l.encodePart(table))
	}
}

func (l *forgetfulLab) encodePart(table []keyedRow) []byte {
	var content bytes.Buffer
	l.must(parquet.Write(&content, table, parquet.PageBufferSize(1024), parquet.KeyValueMetadata("padding", strings.Repeat(" ", l.padding))))
	return content.Bytes()
}

// publish lets a new publisher take so many steps, and reports whether it has finished.
func (l *forgetfulLab) publish(j *plannedJob, steps int64) bool {
	l.Helper()
	o := j.options
	o.CheckLease = killAfter(steps)
	p := NewPublisher(o)
	l.must(p.AddRows(j.message))
	err := p.Publish(l.Context())
	if err == nil {
		err = p.Finish(l.Context())
	}
	return l.noteEndOfPublisher(err)
}

// compact lets Compact take so many steps, and reports whether it has finished. Readers find the same rows after each.
func (l *forgetfulLab) compact(steps int64) bool {
	l.Helper()
	before := l.user.readTable()
	changed := l.user.readChangedParts()
	_, err := compactWith(l.Context(), l.to, killAfter(steps))
	if errors.Is(err, ErrNoTable) || (errors.Is(err, ErrNotReady) && l.mayHaveDoubles) {
		return true
	}
	isDone := l.noteEndOfPublisher(err)
	l.wantRows(before)
	l.readRecords()
	isNew := func(r keyedRow) bool { return !slices.Contains(before, r) }
	if slices.ContainsFunc(l.user.readTable(), isNew) || !slices.Equal(changed, l.user.readChangedParts()) {
		l.Fatalf("job %d: a merge has added rows, or touched a changed part", l.job)
	}
	return isDone
}

// compactOrEdit does one or both, and returns what the table has then.
func (l *forgetfulLab) compactOrEdit(rng *rand.Rand, table records) records {
	switch rng.IntN(6) {
	case 0:
		steps := int64(1)
		for !l.compact(steps) {
			steps++
		}
	case 1:
		l.compact(3 + rng.Int64N(8))
	case 2:
		l.putBackAfterMerge(rng)
		return table
	case 3:
		l.addWhileMergedFileIsAway(table)
		return table
	}
	if !l.mayHaveDoubles {
		l.user.editTable(rng, table)
		return table
	}
	switch parts := l.user.listParts(); rng.IntN(3) {
	case 0:
		l.user.merge(parts[rng.IntN(len(parts))])
	case 1:
		l.user.remove(parts[rng.IntN(len(parts))])
		left := l.readRecords()
		maps.DeleteFunc(table, func(key, content uint64) bool { return content%3 > 0 && left[key] != content })
	}
	return table
}

// putBackAfterMerge does what a backup does.
func (l *forgetfulLab) putBackAfterMerge(rng *rand.Rand) {
	parts := l.user.listParts()
	if len(parts) == 0 {
		return
	}
	path := parts[rng.IntN(len(parts))]
	content := l.readFile(path)
	l.compact(1 << 30)
	if slices.Contains(l.user.listParts(), path) {
		return
	}
	l.writeFile(path, content)
	l.user.restored[string(content)] = true
	l.mayHaveDoubles = true
	if rng.IntN(2) == 0 {
		l.user.merge(path)
	}
}

// addWhileMergedFileIsAway adds a record that no other source has, also to table.
func (l *forgetfulLab) addWhileMergedFileIsAway(table records) {
	l.compact(1 << 30)
	files := l.listFiles()
	i := slices.IndexFunc(files, func(f *partFile) bool { return f.isPublished && f.hasMergedName() })
	if i < 0 {
		return
	}
	content := l.readFile(files[i].path)
	l.must(destination.Remove(l.Context(), files[i].path))
	key := 100 + l.job
	l.run(records{key: 1}, true)
	table[key] = 1
	l.writeFile(files[i].path, content)
}

func (l *forgetfulLab) run(source records, adds bool) *plannedJob {
	l.Helper()
	j := l.submit(source, adds)
	l.publish(j, 1<<30)
	return j
}

// readRecords fails if a record has a row twice, or only some of its rows.
func (l *forgetfulLab) readRecords() records {
	l.Helper()
	table := records{}
	seen := map[keyedRow]bool{}
	exact := map[keyedRow]bool{}
	for _, r := range l.user.readTable() {
		if r.Key == ownKey {
			continue
		}
		if l.mayHaveDoubles && exact[r] {
			continue
		}
		exact[r] = true
		r.Version = 0
		if content, ok := table[r.Key]; seen[r] || (ok && content != r.Content) {
			l.Fatalf("job %d: the record %d is there twice", l.job, r.Key)
		}
		table[r.Key] = r.Content
		seen[r] = true
	}
	for key, content := range table {
		if !seen[keyedRow{key, content, 0, 0}] || !seen[keyedRow{key, content, content%3 - 1, 0}] {
			l.Fatalf("job %d: the record %d lacks rows", l.job, key)
		}
	}
	return table
}

func (l *forgetfulLab) wantRecords(want records) {
	l.Helper()
	if got := l.readRecords(); !maps.Equal(got, want.withRows()) {
		l.Fatalf("job %d: the table has %v, want %v", l.job, got, want.withRows())
	}
}

func drawSource(rng *rand.Rand) records {
	source := records{}
	first := rng.Uint64N(12)
	for key := range 1 + rng.Uint64N(10) {
		source[first+key] = first + key
		if rng.IntN(4) == 0 {
			source[first+key] += 1 + rng.Uint64N(3)
		}
	}
	return source
}

func (l *forgetfulLab) runRandomHistory(seed uint64, jobs int) {
	rng := rand.New(rand.NewPCG(seed, 1))
	l.padding = int(seed%2) * checksumBytes
	table := records{}
	for range jobs {
		if rng.IntN(6) == 0 {
			table = l.changeWriter(rng, table)
		}
		table = l.compactOrEdit(rng, table)
		if seed%4 == 3 { // so that the index and the bundle count
			l.waitForVersions()
		}
		l.compacts = rng.IntN(2) == 0
		source := drawSource(rng)
		adds := rng.IntN(3) > 0
		before := table
		var doubled records
		if l.mayHaveDoubles { // rows are not counted then
			doubled = table
			before = nil
		}
		rowsBefore := l.user.readTable()
		changedBefore := l.user.readChangedParts()
		left := l.user.withoutWholeFiles(table, source)
		j := l.submit(source, adds)
		for _, key := range j.computed {
			if content, ok := left[key]; ok && content == source[key] {
				l.Fatalf("job %d has computed the record %d again", l.job, key)
			}
		}
		table = maps.Clone(source)
		for key, content := range left {
			if _, isReplaced := source[key]; adds && !isReplaced {
				table[key] = content
			}
		}
		if rng.IntN(4) == 0 && !l.publish(j, rng.Int64N(24)) { // its coordinator is lost, and the user runs it again
			published := l.user.withoutWholeFiles(l.readRecords(), source)
			j = l.submit(source, adds)
			l.wantNoBlameForMergedRows()
			for _, key := range j.computed {
				if content, ok := published[key]; ok && content == source[key] {
					l.Fatalf("job %d has computed the record %d again after a kill", l.job, key)
				}
			}
			before = nil
		}
		for steps := int64(1); !l.publish(j, steps); steps += 1 + rng.Int64N(4) {
			l.readRecords()
		}
		for key, content := range l.readRecords() { // a killed job may keep the other copy of a changed part's rows
			if _, ok := table[key]; !ok && adds && doubled[key] == content {
				table[key] = content
			}
		}
		l.wantRecords(table)
		if before == nil {
			continue
		}
		if dropped := l.user.listDropped(rowsBefore, changedBefore); uint64(len(dropped)) != j.dropped {
			l.Fatalf("job %d has announced %d dropped rows, and has dropped %v", l.job, j.dropped, dropped)
		}
		l.wantRowsAside(j)
		if rng.IntN(3) == 0 {
			table = l.restoreDrop(j, before, table)
			l.wantRows(rowsBefore)
		}
	}
	l.user.waitAWeek()
	l.run(records{1: 1}, false)
	l.user.wantOwnFiles()
	for _, path := range l.listKeptFiles() {
		if content := l.readFile(path); !l.user.written[string(content)] && !l.user.restored[string(content)] {
			l.Fatalf("Volley keeps its own file %s for good", path)
		}
	}
}

// wantNoBlameForMergedRows comes after a kill.
func (l *forgetfulLab) wantNoBlameForMergedRows() {
	l.Helper()
	found, err := scanTable(l.Context(), l.to, nil, new(schemaSet))
	l.must(err)
	l.must(found.readAsideFooters(l.Context(), nil, new(schemaSet)))
	if blamed := found.listCopiedRows().intersection(found.listMergedRows()); len(blamed) > 0 {
		l.Fatalf("job %d takes the rows %v for a user's copy", l.job, blamed)
	}
}

func (l *forgetfulLab) listKeptFiles() (paths []string) {
	summary, err := Summarize(l.Context(), l.to)
	l.must(err)
	for _, d := range summary.Drops {
		paths = append(paths, d.KeptFiles...)
	}
	return paths
}

// wantRowsAside fails unless a job has set aside as many rows as it has announced.
func (l *forgetfulLab) wantRowsAside(j *plannedJob) {
	l.Helper()
	aside, err := listAside(l.Context(), l.to)
	l.must(err)
	found := uint64(0)
	for _, f := range aside {
		if f.aside.drop == j.options.SubmittedAt {
			found += f.aside.rows
		}
	}
	if found != j.dropped {
		l.Fatalf("job %d has announced %d dropped rows, and has set %d aside", l.job, j.dropped, found)
	}
}

func (l *forgetfulLab) wantRows(rows []keyedRow) {
	l.Helper()
	if lost := l.user.listLost(rows); len(lost) > 0 {
		l.Fatalf("job %d: the table lacks %v", l.job, lost)
	}
}

// changeWriter runs a job with `writer: volley`, may undo that, and returns what the table has then.
func (l *forgetfulLab) changeWriter(rng *rand.Rand, before records) records {
	rowsBefore := l.user.readTable()
	hasTaskRows := len(l.user.withoutWholeFiles(before.withRows(), nil)) > 0
	table := drawSource(rng).withRows()
	table[1] = 1
	l.user.runWriter(table)
	l.wantRecords(table)
	if !hasTaskRows || rng.IntN(3) > 0 {
		return table
	}
	l.restoreNewest()
	l.wantRecords(before)
	l.wantRows(rowsBefore)
	return before
}

// restoreDrop undoes the last job, if that has dropped rows, and returns what the table has then.
func (l *forgetfulLab) restoreDrop(j *plannedJob, before, after records) records {
	restored, err := Restore(l.Context(), l.to, l.clock)
	if j.dropped > 0 {
		l.must(err)
	}
	if restored.Rows != j.dropped || (j.dropped == 0) != errors.Is(err, ErrNoDrop) {
		l.Fatalf("job %d: %+v, %v, after %v became %v", l.job, restored, err, before, after)
	}
	want := maps.Clone(after)
	if len(l.user.withoutWholeFiles(before, nil)) < len(before) { // the parts of a Writer replace all
		clear(want)
	}
	maps.Copy(want, before.withRows())
	l.wantRecords(want)
	l.passAllDrops()
	return want
}

func (l *forgetfulLab) restoreNewest() Restored {
	l.Helper()
	restored, err := Restore(l.Context(), l.to, 0)
	l.must(err)
	l.passAllDrops()
	return restored
}

// passAllDrops sets the lab's clock past the drops that go by the real one.
func (l *forgetfulLab) passAllDrops() {
	drops, err := ListDrops(l.Context(), l.to)
	l.must(err)
	l.clock = max(l.clock, time.Now().UnixMilli()) + 1
	for _, d := range drops {
		l.clock = max(l.clock, d.ID)
	}
}

func TestTableIsTheState(t *testing.T) {
	t.Parallel()
	for seed := range uint64(longtest.Size(4, 150)) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { newForgetfulLab(t, t.TempDir()).runRandomHistory(seed, 8) })
	}
}

//test:system
func TestTableIsTheStateInS3(t *testing.T) {
	server := s3test.Start(t)
	server.Bucket("lab")
	server.Setenv()
	newForgetfulLab(t, "s3://lab/labels").runRandomHistory(1, 6)
}

func TestAddingJobsThatWerePlannedAtOnce(t *testing.T) {
	t.Parallel()
	l := newForgetfulLab(t, t.TempDir())
	first := l.submit(records{1: 1, 2: 2}, true)
	second := l.submit(records{2: 2, 4: 4}, true)
	first.options.MayStillPublish = func(context.Context, uint64) (bool, error) { return true, nil }
	l.publish(first, 1<<30)
	l.publish(second, 1<<30)
	l.wantRecords(records{1: 1, 2: 2, 4: 4})
}

func TestRecordWithoutRowsStaysDone(t *testing.T) {
	t.Parallel()
	l := newForgetfulLab(t, t.TempDir())
	l.run(records{1: 3}, true)
	l.run(records{2: 2}, true)
	if j := l.run(records{1: 3, 2: 2}, true); len(j.computed) > 0 {
		t.Errorf("%v ran again", j.computed)
	}
	if runs, err := listRuns(t.Context(), l.to); err != nil || len(runs) != 1 || len(runs[0].files) != 1 {
		t.Errorf("the folder keeps %d runs: %v", len(runs), err)
	}
}

func TestRowsOfDamagedRunAreSetAside(t *testing.T) {
	t.Parallel()
	l := newForgetfulLab(t, t.TempDir())
	l.run(records{1: 1, 2: 2}, false)
	files, _ := filepath.Glob(filepath.Join(l.to, runFolder, "*"))
	l.must(os.Truncate(files[0], 40))
	if j := l.run(records{2: 2, 4: 4}, true); j.history.UnknownRows != 3 || j.history.StayingRows != 0 {
		t.Errorf("%+v", j.history)
	}
	l.wantRecords(records{2: 2, 4: 4})
	if restored, err := Restore(t.Context(), l.to, 0); err != nil || restored.Rows != 3 || restored.Replaced != 3 {
		t.Errorf("%+v, %v", restored, err)
	}
	l.wantRecords(records{1: 1, 2: 2})
}

func TestDeletedPartAndFreshRunBringNothingBack(t *testing.T) {
	t.Parallel()
	l := newForgetfulLab(t, t.TempDir())
	l.run(records{1: 1, 2: 2}, false)
	l.run(records{1: 1}, false)
	l.must(os.Remove(l.listFiles()[0].path))
	if j := l.run(records{1: 1, 2: 2}, false); !slices.Equal(j.computed, []uint64{1}) {
		t.Errorf("%v ran after the part of record 1 was deleted", j.computed)
	}
	fresh := l.submit(records{4: 4}, false)
	fresh.message.Run.Facts = &volleyv1.RunFacts{IsFresh: true}
	l.publish(fresh, 1<<30)
	if j := l.run(records{1: 1, 2: 2}, false); len(j.computed) != 2 {
		t.Errorf("%v ran after a fresh run", j.computed)
	}
}

func TestAddedRowsOfAnotherTypeStayOut(t *testing.T) {
	t.Parallel()
	l := newForgetfulLab(t, t.TempDir())
	l.run(records{1: 1}, true)
	j := l.submit(records{2: 1}, true)
	var content bytes.Buffer
	l.must(parquet.Write(&content, []struct{ Content string }{{"text"}}))
	l.writeFile(StagedPath(l.to, l.job, l.lastPart), content.Bytes())
	p := NewPublisher(j.options)
	l.must(p.AddRows(j.message))
	l.wantError(p.Publish(t.Context()), "Content")
	l.wantRecords(records{1: 1})
}

func TestHowLongDropsAreKept(t *testing.T) {
	t.Parallel()
	now := time.Now()
	drop := func(daysAgo int, gibibytes int64) Drop {
		return Drop{Bytes: gibibytes << 30, KeptUntil: now.AddDate(0, 0, AsideDays-daysAgo), files: []*partFile{{}}}
	}
	for name, tt := range map[string]struct {
		drops   []Drop
		expired int
	}{
		"too old":                        {[]Drop{drop(8, 0), drop(6, 0)}, 1},
		"one of any size":                {[]Drop{drop(0, 1000)}, 0},
		"small ones after a large one":   {[]Drop{drop(2, 1000), drop(1, 2), drop(0, 3)}, 0},
		"a table that is replaced again": {[]Drop{drop(2, 100), drop(1, 100), drop(0, 100)}, 2},
	} {
		if expired, kept := splitExpired(tt.drops, now); len(expired) != tt.expired || len(kept) != len(tt.drops)-tt.expired {
			t.Errorf("%s: %d expire, and %d are kept", name, len(expired), len(kept))
		}
	}
}

func TestWhoAdoptsATable(t *testing.T) {
	t.Parallel()
	elsewhere := Owner{Cluster: "new", User: "first", Dir: "/b"}
	colleague := Owner{Cluster: "lab", User: "second", Dir: "/b"}
	login := Owner{Cluster: "new", User: "root", Dir: "/b"}
	for name, tt := range map[string]struct {
		next     Owner
		evidence evidence
		may      bool
	}{
		"same script and source":   {elsewhere, evidence{continuesRecords: true, hasSameProgram: true}, true},
		"other source":             {elsewhere, evidence{hasSameProgram: true, isAccepted: true}, false},
		"other script":             {elsewhere, evidence{continuesRecords: true}, false},
		"other script, accepted":   {elsewhere, evidence{continuesRecords: true, isAccepted: true}, true},
		"other login":              {login, evidence{continuesRecords: true, hasSameProgram: true}, false},
		"other login, accepted":    {login, evidence{continuesRecords: true, isAccepted: true}, true},
		"colleague in the cluster": {colleague, evidence{continuesRecords: true, hasSameProgram: true, isAccepted: true}, false},
	} {
		first := optionsFor(t.TempDir(), export.Parquet)
		first.Owner = firstOwner
		next := first
		next.Owner = tt.next
		next.evidence = tt.evidence
		if may := next.mayContinue(first.JobName, &first.Owner); may != tt.may {
			t.Errorf("%s: %t", name, may)
		}
		var note ownerNote
		if err := errors.Join(takeOwnership(t.Context(), &first), takeOwnership(t.Context(), &next), readNote(t.Context(), next.To, ownerFile, &note)); err != nil {
			t.Fatal(err)
		}
		if mayComeBack := note.isOwnedBy(&first); mayComeBack != tt.may || !note.isOwnedBy(&next) {
			t.Errorf("%s: the note is %+v", name, note)
		}
	}
}

func TestRowsThatAreTakenBackAreNoLongerAside(t *testing.T) {
	t.Parallel()
	l := newForgetfulLab(t, t.TempDir())
	l.run(records{1: 1, 2: 2, 4: 4}, false)
	l.run(records{1: 1}, false)
	l.run(records{1: 1, 2: 2}, false)
	if drops, err := ListDrops(t.Context(), l.to); err != nil || len(drops) != 1 || drops[0].Rows != 1 {
		t.Fatalf("%+v, %v", drops, err)
	}
	if j := l.run(records{1: 1, 2: 2, 4: 4}, false); len(j.computed) > 0 {
		t.Errorf("%v ran again", j.computed)
	}
	if _, err := Restore(t.Context(), l.to, 0); !errors.Is(err, ErrNoDrop) {
		t.Error(err)
	}
}

func TestKilledJobSetsEachRowAsideOnce(t *testing.T) {
	t.Parallel()
	l := newForgetfulLab(t, t.TempDir())
	l.run(records{1: 1, 2: 2}, false)
	part := l.user.listParts()[0]
	content := l.readFile(part)
	j := l.run(records{1: 1}, false)
	l.must(os.Remove(l.user.listParts()[0]))
	l.writeFile(part, content) // as after a kill just before it is deleted
	l.publish(j, 1<<30)
	l.wantRecords(records{1: 1})
	l.wantRowsAside(j)
}

func TestRestoreReplacesRowsOfAnotherType(t *testing.T) {
	t.Parallel()
	l := newForgetfulLab(t, t.TempDir())
	l.run(records{1: 1}, false)
	j := l.submit(records{2: 1}, false)
	var content bytes.Buffer
	l.must(parquet.Write(&content, []struct{ Content string }{{"text"}}))
	l.writeFile(StagedPath(l.to, l.job, l.lastPart), content.Bytes())
	l.publish(j, 1<<30)
	if restored, err := Restore(t.Context(), l.to, 0); err != nil || restored.Rows != 1 || restored.Replaced != 1 {
		t.Errorf("%+v, %v", restored, err)
	}
	l.wantRecords(records{1: 1})
}

func TestNewerCopyOverAnOlderOne(t *testing.T) {
	t.Parallel()
	l := newForgetfulLab(t, t.TempDir())
	l.run(records{1: 1, 2: 2, 4: 4, 5: 5, 7: 7}, true)
	older := map[string][]byte{}
	for _, f := range l.listFiles() {
		older[f.path] = l.readFile(f.path)
	}
	l.run(records{2: 5, 7: 8}, true)
	for path, content := range older {
		l.writeFile(path, content)
	}
	if j := l.run(records{8: 8}, true); !j.history.HasCopiedRows {
		t.Error("nobody is told")
	}
	l.wantRecords(records{1: 1, 2: 5, 4: 4, 5: 5, 7: 8, 8: 8})
}
