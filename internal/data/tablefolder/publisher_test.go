// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/parquet-go/parquet-go"

	"github.com/volley-batch/volley/internal/data/destination"
	"github.com/volley-batch/volley/internal/data/export"
	"github.com/volley-batch/volley/internal/data/objstore/s3test"
	"github.com/volley-batch/volley/internal/testing/benchtest"
	"github.com/volley-batch/volley/internal/testing/longtest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

var errKilled = errors.New("killed")

// scoredRow says itself where its task has put it.
type scoredRow[Score any] struct {
	Record, Part, Row uint64
	Score             Score
}

type rowPlace struct{ part, row uint64 }

// fakeMap stands for the coordinator and the tasks of the jobs that write one folder.
type fakeMap struct {
	testing.TB
	to            string
	job, lastPart uint64
	// receipts are by record, and stored has the parts that were sent by digest.
	receipts map[uint64]rowPlace
	stored   map[string][]byte
	// compacts is for the next jobs. mayHaveDoubles says that no publisher has finished since one was killed.
	compacts, mayHaveDoubles bool
}

func newFakeMap(t testing.TB, to string) *fakeMap {
	return &fakeMap{TB: t, to: to, job: 1, receipts: map[uint64]rowPlace{}, stored: map[string][]byte{}}
}

func (m *fakeMap) must(err error) {
	m.Helper()
	if err != nil {
		m.Fatal(err)
	}
}

func (m *fakeMap) wantError(err error, text string) {
	m.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		m.Fatalf("%v, want %q", err, text)
	}
}

func (m *fakeMap) writeFile(path string, content []byte) {
	m.must(destination.Write(m.Context(), path, destination.Options{}, func(w io.Writer) error {
		_, err := w.Write(content)
		return err
	}))
}

func (m *fakeMap) readFile(path string) []byte {
	f, err := destination.Open(m.Context(), path)
	m.must(err)
	defer f.Close()
	content, err := io.ReadAll(f)
	m.must(err)
	return content
}

// runTask makes a part of the records, and gives them receipts.
func runTask[Score any](m *fakeMap, byDigest bool, records ...uint64) {
	var zero Score
	runTaskWithScore(m, zero, byDigest, records...)
}

func runTaskWithScore[Score any](m *fakeMap, score Score, byDigest bool, records ...uint64) {
	m.lastPart++
	rows := make([]scoredRow[Score], len(records))
	for n, record := range records {
		rows[n], m.receipts[record] = scoredRow[Score]{Record: record, Part: m.lastPart, Row: uint64(n), Score: score}, rowPlace{m.lastPart, uint64(n)}
	}
	var content bytes.Buffer
	m.must(parquet.Write(&content, rows, parquet.PageBufferSize(1024)))
	if byDigest {
		m.stored[fmt.Sprint(m.lastPart)] = content.Bytes()
	} else {
		m.writeFile(StagedPath(m.to, m.job, m.lastPart), content.Bytes())
	}
}

func (m *fakeMap) options() PublisherOptions {
	return PublisherOptions{
		Options: optionsFor(m.to, export.Parquet), Job: m.job, Compacts: m.compacts,
		Download: func(_ context.Context, digest []byte, w io.Writer) error {
			_, err := w.Write(m.stored[string(digest)])
			return err
		},
		MayStillPublish: func(_ context.Context, job uint64) (bool, error) { return job > m.job, nil },
	}
}

// newPublisher returns one that has all receipts so far.
func (m *fakeMap) newPublisher(o PublisherOptions) *Publisher {
	p := NewPublisher(o)
	m.addReceipts(p)
	return p
}

func (m *fakeMap) addReceipts(p *Publisher) {
	all := &volleyv1.FollowPartsResponse{StartsOver: true}
	for record, at := range m.receipts {
		s := &volleyv1.PartSelection{Part: at.part, Rows: []uint64{at.row, 1}, FirstRecord: record}
		if digest := fmt.Sprint(at.part); m.stored[digest] != nil {
			s.Digest = []byte(digest)
		}
		all.Parts = append(all.Parts, s)
	}
	m.must(p.AddRows(all))
}

func (m *fakeMap) finish() error { return m.newPublisher(m.options()).Finish(m.Context()) }

func (m *fakeMap) listFiles() []*partFile {
	l, err := listTable(m.Context(), m.to)
	m.must(err)
	return l.files
}

// noteEndOfPublisher reports whether it has finished. Only a killed merge may leave a row in two files.
func (m *fakeMap) noteEndOfPublisher(err error) bool {
	m.Helper()
	if !errors.Is(err, errKilled) {
		m.must(err)
	}
	m.mayHaveDoubles = err != nil && slices.ContainsFunc(m.listFiles(), func(f *partFile) bool { return f.isPublished && f.hasMergedName() })
	return err == nil
}

// killAfter returns an Options.CheckLease.
func killAfter(steps int64) func(context.Context) error {
	var taken atomic.Int64
	return func(context.Context) error {
		if taken.Add(1) > steps {
			return errKilled
		}
		return nil
	}
}

// readTable fails if a record is there twice. It skips a file that was cut off.
func (m *fakeMap) readTable() (table map[uint64]rowPlace, schemas map[string]bool) {
	m.Helper()
	table, schemas = map[uint64]rowPlace{}, map[string]bool{}
	for _, f := range slices.DeleteFunc(m.listFiles(), func(f *partFile) bool { return !f.isPublished }) {
		content := bytes.NewReader(m.readFile(f.path))
		file, err := parquet.OpenFile(content, f.size)
		if err != nil {
			schemas["damaged"] = true
			continue
		}
		score, _ := file.Schema().Lookup("Score")
		if score.Node == nil {
			schemas["empty"] = true
			continue
		}
		schemas[score.Node.Type().Kind().String()] = true
		rows, err := parquet.Read[struct{ Record, Part, Row uint64 }](content, f.size)
		m.must(err)
		for _, r := range rows {
			if at, ok := table[r.Record]; ok && (!m.mayHaveDoubles || at != rowPlace{r.Part, r.Row}) {
				m.Fatalf("job %d: record %d is there twice", m.job, r.Record)
			}
			table[r.Record] = rowPlace{r.Part, r.Row}
		}
	}
	return table, schemas
}

func (m *fakeMap) wantWholeTable() {
	m.Helper()
	table, schemas := m.readTable()
	if !maps.Equal(table, m.receipts) || len(schemas) != 1 || slices.ContainsFunc(m.listFiles(), func(f *partFile) bool { return !f.isPublished }) {
		m.Fatalf("job %d: %d files with the schemas %v have %v, want %v", m.job, len(m.listFiles()), schemas, table, m.receipts)
	}
	locator := NewLocator(m.to)
	for record, at := range m.receipts {
		part, err := locator.OpenPart(m.Context(), at.part)
		m.must(err)
		rows, err := parquet.Read[struct{ Record uint64 }](part.Content(), part.Content().Size())
		m.must(err)
		part.Close()
		if found := rows[int(part.FirstRowInContent())+slices.Index(slices.Collect(part.TaskRows.All()), at.row)]; found.Record != record {
			m.Fatalf("job %d: the receipt of record %d leads to %d", m.job, record, found.Record)
		}
	}
}

// dropLostReceipts does what a plan does, and counts them.
func (m *fakeMap) dropLostReceipts() int {
	opened, err := Inspect(m.Context(), m.options().Options)
	m.must(err)
	before := len(m.receipts)
	maps.DeleteFunc(m.receipts, func(_ uint64, at rowPlace) bool {
		return m.stored[fmt.Sprint(at.part)] == nil && !opened.Inventory.HasRows(at.part, sharding.Run{First: at.row, Count: 1})
	})
	return before - len(m.receipts)
}

// killUntilDone lets publishers take more and more steps. One that is killed has lost and doubled nothing.
func (m *fakeMap) killUntilDone(work func(*Publisher, context.Context) error, givesUp func() bool) (isDone bool) {
	for steps := int64(1); !givesUp(); steps++ {
		o := m.options()
		o.CheckLease = killAfter(steps)
		isDone = m.noteEndOfPublisher(work(m.newPublisher(o), m.Context()))
		m.readTable()
		if lost := m.dropLostReceipts(); lost > 0 {
			m.Fatalf("job %d: %d rows are lost after %d steps", m.job, lost, steps)
		}
		if isDone {
			return true
		}
	}
	return false
}

func (m *fakeMap) damageFile(rng *rand.Rand) {
	files := m.listFiles()
	if len(files) == 0 {
		return
	}
	switch f := files[rng.IntN(len(files))]; rng.IntN(5) {
	case 0:
		m.must(destination.Remove(m.Context(), f.path))
	case 1:
		m.writeFile(f.path, m.readFile(f.path)[:f.size/2])
	case 2: // as after a kill between the two requests of a move in S3
		m.writeFile(StagedPath(m.to, m.job, f.id), m.readFile(f.path))
	}
}

func (m *fakeMap) runRandomJobs(seed uint64, jobs int) {
	const records = 12
	rng := rand.New(rand.NewPCG(seed, 0))
	for range jobs {
		m.job++
		m.compacts = rng.IntN(3) > 0
		m.damageFile(rng)
		m.dropLostReceipts()
		var todo []uint64
		for record := range uint64(records) {
			if rng.IntN(4+int(seed%2)*8) == 0 { // changed or removed
				delete(m.receipts, record)
			}
			if _, ok := m.receipts[record]; !ok && rng.IntN(5) > 0 {
				todo = append(todo, record)
			}
		}
		for len(todo) > 0 {
			n := min(len(todo), 1+rng.IntN(5))
			[]func(*fakeMap, bool, ...uint64){runTask[int32], runTask[int32], runTask[float64]}[rng.IntN(3)](m, rng.IntN(4) == 0, todo[:n]...)
			if rng.IntN(4) == 0 { // the task of the last record has lost its lease
				n--
				delete(m.receipts, todo[n])
			}
			todo = todo[n:]
			m.killUntilDone((*Publisher).Publish, func() bool { return rng.IntN(3) == 0 })
		}
		if m.killUntilDone((*Publisher).Finish, func() bool { return rng.IntN(20) == 0 }) {
			m.wantWholeTable()
			clear(m.stored)
		}
	}
}

func TestPublisherMayBeKilledAtEachStep(t *testing.T) {
	t.Parallel()
	for seed := range uint64(longtest.Size(3, 200)) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { newFakeMap(t, t.TempDir()).runRandomJobs(seed, 6) })
	}
}

//test:system
func TestPublisherInS3(t *testing.T) {
	server := s3test.Start(t)
	server.Bucket("lab")
	server.Setenv()
	m := newFakeMap(t, "s3://lab/a b+é")
	m.runRandomJobs(1, 2)
	m.writeFile(m.listFiles()[0].path, nil)
	m.wantError(m.finish(), "run the job file or script again")
	_, err := Open(t.Context(), optionsFor("s3://absent/t", export.Parquet))
	m.wantError(err, "no such bucket")
}

func TestPartWaitsForAllItsReceipts(t *testing.T) {
	t.Parallel()
	m := newFakeMap(t, t.TempDir())
	runTask[int32](m, false, 0, 1)
	late := m.receipts[1]
	delete(m.receipts, 1)
	p := m.newPublisher(m.options())
	m.must(p.Publish(t.Context()))
	locator := NewLocator(m.to)
	part, err := locator.OpenPart(t.Context(), 1)
	m.must(err)
	part.Close()

	m.receipts[1] = late
	runTask[int32](m, false, 0, 2) // record 0 has a second receipt
	m.addReceipts(p)
	m.must(p.Publish(t.Context()))
	if table, _ := m.readTable(); len(table) != 2 {
		t.Errorf("while the job runs, the table has %v", table)
	}
	m.must(p.Finish(t.Context()))
	m.wantWholeTable()
	part, err = locator.OpenPart(t.Context(), 1)
	m.must(err)
	defer part.Close()
	if got := slices.Collect(part.TaskRows.All()); !slices.Equal(got, []uint64{1}) {
		t.Errorf("the rewritten part has the rows %v", got)
	}
}

func TestPartThatIsReplacedDuringTheJobFailsIt(t *testing.T) {
	t.Parallel()
	m := newFakeMap(t, t.TempDir())
	runTask[int32](m, false, 0, 1)
	runTask[int32](m, false, 2, 3)
	p := m.newPublisher(m.options())
	m.must(p.Publish(t.Context()))
	m.writeFile(m.listFiles()[0].path, m.readFile(m.listFiles()[1].path))
	m.wantError(p.Finish(t.Context()), "2 of its rows")
	m.dropLostReceipts()
	m.wantWholeTable()

	runTask[string](m, false, 0)
	m.wantError(m.finish(), "Score")
	clear(m.receipts)
	m.must(m.finish())
	m.wantWholeTable()
}

func TestPartOfNullsDoesNotHideTheTypeOfOthers(t *testing.T) {
	t.Parallel()
	m := newFakeMap(t, t.TempDir())
	runTask[*float64](m, false, 0)
	p := m.newPublisher(m.options())
	m.must(p.Publish(t.Context()))
	runTaskWithScore(m, new(2.5), false, 1)
	runTask[int32](m, false, 2)
	m.addReceipts(p)
	m.must(p.Finish(t.Context()))
	m.wantWholeTable()
}

func TestTwoJobsOnOneFolder(t *testing.T) {
	t.Parallel()
	older := newFakeMap(t, t.TempDir())
	newer := newFakeMap(t, older.to)
	newer.job, newer.lastPart = 2, 100
	runTask[int32](older, false, 0, 1)
	runTask[int32](newer, false, 1, 2)
	older.must(older.finish()) // it leaves what the newer one has staged
	running := older.newPublisher(older.options())
	older.must(running.Publish(t.Context()))
	newer.must(newer.finish())
	older.wantError(running.Finish(t.Context()), "another job has begun to write it")
	older.wantError(older.finish(), "the newer job 2")
	newer.wantWholeTable()
}

func TestWritersReplaceOnlyTheirOwnersParts(t *testing.T) {
	t.Parallel()
	m := newFakeMap(t, t.TempDir())
	own, other := m.options().Options, m.options().Options
	other.JobName = "other"
	m.writeFile(filepath.Join(m.to, "mine.parquet"), nil)
	first, err := Open(t.Context(), other) // a folder without parts is nobody's
	m.must(err)
	m.must(writeRounds(own, []string{`{"n":1}`}))
	opened, err := Open(t.Context(), own)
	m.must(err)
	if opened.Inventory.PublishedRows() != 1 || !slices.Equal(opened.Foreign, []string{"mine.parquet"}) || opened.FolderID == first.FolderID ||
		!HasMarker(t.Context(), m.to, opened.FolderID) || HasMarker(t.Context(), t.TempDir(), opened.FolderID) {
		t.Errorf("opened as %+v", opened)
	}
	wantRefusals := func(writerParts, taskParts int) {
		t.Helper()
		_, err := Open(t.Context(), other)
		m.wantError(err, `has the table of the job "label"`)
		m.wantError(writeRounds(other, []string{`{"n":2}`}), `has the table of the job "label"`)
		if len(partsIn(m.to)) != writerParts || len(m.listFiles()) != taskParts {
			t.Fatalf("the folder has %v and %d parts of tasks", partsIn(m.to), len(m.listFiles()))
		}
	}
	runTask[int32](m, false, 0)
	m.must(m.finish())
	wantRefusals(0, 1)
	m.must(writeRounds(own, []string{`{"n":1}`}))
	wantRefusals(1, 0)
	_, err = os.Stat(filepath.Join(m.to, "mine.parquet"))
	m.must(err)
}

// A run that changes nothing takes the inventory, and checks all parts.
func BenchmarkUnchangedTable(b *testing.B) {
	m := newFakeMap(b, b.TempDir())
	for record := range uint64(benchtest.Size(2000)) {
		runTask[int32](m, false, record)
	}
	m.must(m.finish())
	b.ReportAllocs()
	for b.Loop() {
		m.dropLostReceipts()
		m.must(m.finish())
	}
}
