// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"runtime"
	"slices"

	"github.com/parquet-go/parquet-go"

	"github.com/volley-batch/volley/internal/data/destination"
	"github.com/volley-batch/volley/internal/data/parquetpart"
	"github.com/volley-batch/volley/internal/sys/atomicfile"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// maxWritesAtOnce bounds the downloads and rewrites, each of which holds buffers of many megabytes.
const maxWritesAtOnce = 4

// PublisherOptions say whose parts are published. The functions, CheckLease too, are called concurrently.
type PublisherOptions struct {
	Options
	Job uint64
	// SubmittedAt is in Unix milliseconds.
	SubmittedAt int64
	// Download writes a part that was stored like an output. The error for a lost one wraps fs.ErrNotExist.
	Download func(ctx context.Context, digest []byte, w io.Writer) error
	// MayStillPublish reports whether what the job with another number has staged may yet be needed.
	MayStillPublish func(ctx context.Context, job uint64) (bool, error)
}

// Publisher makes a table of the parts that the tasks of one job, and of those that it reuses, have written. It may be
// killed at any time, and is of no use after an error. It is not safe for concurrent use.
type Publisher struct {
	options PublisherOptions
	note    publisherNote
	// hasBegun says that the folder has the note.
	hasBegun bool
	// changed are those of the parts that the next Publish looks at.
	parts, changed map[uint64]*tablePart
	schemas        schemaSet
	// writes is a semaphore.
	writes chan struct{}
}

// NewPublisher touches no file yet.
func NewPublisher(o PublisherOptions) *Publisher {
	return &Publisher{
		options: o, note: publisherNote{o.Owner.Cluster, o.Job, o.SubmittedAt},
		parts: map[uint64]*tablePart{}, changed: map[uint64]*tablePart{}, writes: make(chan struct{}, min(maxWritesAtOnce, runtime.GOMAXPROCS(0))),
	}
}

// AddRows takes a message of FollowParts.
func (p *Publisher) AddRows(m *volleyv1.FollowPartsResponse) error {
	if m.GetStartsOver() {
		for id := range p.parts {
			p.markChanged(id).wanted.Reset()
		}
	}
	for _, s := range m.GetParts() {
		t := p.markChanged(s.GetPart())
		if t.wanted.Empty() || s.GetFirstRecord() < t.firstRecord {
			t.digest, t.firstRecord = s.GetDigest(), s.GetFirstRecord()
		}
		for rows := s.GetRows(); len(rows) >= 2; rows = rows[2:] {
			before := t.wanted.Len()
			t.wanted.AddRange(rows[0], rows[1])
			if t.wanted.Len() != before+rows[1] {
				return fmt.Errorf("two records have the same rows of part %020d: run the job with --fresh", t.id)
			}
		}
	}
	return nil
}

func (p *Publisher) markChanged(id uint64) *tablePart {
	if p.parts[id] == nil {
		p.parts[id] = &tablePart{id: id}
	}
	p.changed[id] = p.parts[id]
	return p.parts[id]
}

// Publish removes the rows that were not added from the table, and then publishes the parts whose rows all were. The
// caller has added the rows of all records that were done at one time.
func (p *Publisher) Publish(ctx context.Context) error {
	if !p.hasBegun {
		if err := p.scanFolder(ctx); err != nil {
			return err
		}
	}
	parts, err := p.findChangedParts(ctx)
	if err != nil {
		return err
	}
	return p.updateTable(ctx, parts, nil)
}

// Finish makes the table have just the rows that were added, in one schema, and removes leftovers. If rows are gone, it
// publishes the others and then fails.
func (p *Publisher) Finish(ctx context.Context) error {
	if err := p.scanFolder(ctx); err != nil {
		return err
	}
	parts, err := p.findChangedParts(ctx)
	if err != nil {
		return err
	}
	schema, err := commonSchema(parts)
	if err != nil {
		return fmt.Errorf("the parts do not make one table: %w", err)
	}
	if err := p.updateTable(ctx, parts, schema); err != nil {
		return err
	}
	missing := uint64(0)
	for _, t := range parts {
		missing += t.missingRows()
	}
	if missing > 0 {
		return fmt.Errorf("%d of its rows were in parts that are deleted from %s, or damaged: run the job file or script again, which computes only those", missing, p.options.To)
	}
	if schema == nil {
		if err := p.publishEmptyPart(ctx); err != nil {
			return err
		}
	}
	if !destination.IsURL(p.options.To) {
		if err := atomicfile.SyncPath(p.options.To); err != nil {
			return err
		}
	}
	if err := p.removeLeftovers(ctx, parts); err != nil {
		return err
	}
	return p.checkTurn(ctx)
}

// scanFolder takes the table over, finds the files of all parts, and removes the parts of a Writer.
func (p *Publisher) scanFolder(ctx context.Context) error {
	if !p.hasBegun {
		if err := p.takeOver(ctx); err != nil {
			return err
		}
	}
	var known []*partFile
	for id, t := range p.parts {
		known, t.files, p.changed[id] = append(known, t.files...), nil, t
	}
	l, err := scanTable(ctx, p.options.To, known, &p.schemas)
	if err != nil {
		return err
	}
	for _, f := range l.files {
		t := p.markChanged(f.id)
		t.files = append(t.files, f)
	}
	if _, err := l.checkOwner(ctx, &p.options.Options); err != nil {
		return err
	}
	table := folder(p.options.To)
	return inParallel(ctx, l.writerParts, func(part string) error {
		if err := p.removeFile(ctx, table.partPath(part)); err != nil {
			return err
		}
		return destination.Remove(ctx, table.receiptPath(part))
	})
}

// takeOver stops any other publisher, unless the table is another owner's or a newer job's.
func (p *Publisher) takeOver(ctx context.Context) error {
	o := &p.options.Options
	l, err := listTable(ctx, o.To)
	if err != nil {
		return err
	}
	if _, err := l.checkOwner(ctx, o); err != nil {
		return err
	}
	var last publisherNote
	if err := readNote(ctx, o.To, publisherFile, &last); err != nil {
		return err
	}
	if last.Cluster == p.note.Cluster && last.Job > p.note.Job && last.SubmittedAt >= p.note.SubmittedAt {
		return fmt.Errorf("%s has the table of the newer job %d: to replace it, run the job file or script again", o.To, last.Job)
	}
	if err := o.CheckLease(ctx); err != nil {
		return err
	}
	if err := takeOwnership(ctx, o); err != nil {
		return err
	}
	p.hasBegun = true
	return writeNote(ctx, o.To, publisherFile, p.note)
}

// checkTurn comes before each change. It fails if another publisher may have taken over.
func (p *Publisher) checkTurn(ctx context.Context) error {
	if err := p.options.CheckLease(ctx); err != nil {
		return err
	}
	var last publisherNote
	if err := readNote(ctx, p.options.To, publisherFile, &last); err != nil || last == p.note {
		return err
	}
	return fmt.Errorf("%s was deleted, or another job has begun to write it: run the job file or script again", p.options.To)
}

// findChangedParts chooses the files of the changed parts, and returns those parts in the order of their records.
func (p *Publisher) findChangedParts(ctx context.Context) ([]*tablePart, error) {
	parts := slices.SortedFunc(maps.Values(p.changed), func(a, b *tablePart) int { return cmp.Compare(a.firstRecord, b.firstRecord) })
	p.changed = map[uint64]*tablePart{}
	return parts, inParallel(ctx, parts, func(t *tablePart) (err error) {
		t.chooseFile()
		switch {
		case t.missingRows() == 0:
			return nil
		case len(t.digest) > 0:
			err = p.stageFile(ctx, t, func(w io.Writer) error { return p.options.Download(ctx, t.digest, w) })
		default: // by its name, since a file server's listing may be old
			err = p.readStagedFile(ctx, t)
		}
		t.chooseFile()
		if errors.Is(err, fs.ErrNotExist) {
			return nil // Finish tells
		}
		return err
	})
}

// commonSchema returns nil if no part has a file.
func commonSchema(parts []*tablePart) (common *parquetpart.Schema, err error) {
	seen := map[*parquetpart.Schema]bool{}
	for _, t := range parts {
		if t.chosen != nil && !seen[t.chosen.schema] && err == nil {
			seen[t.chosen.schema] = true
			common, err = parquetpart.CommonSchema(common, t.chosen.schema)
		}
	}
	return common, err
}

// updateTable first takes rows out, so that a changed record never has its old and its new rows in the table. final is
// the table's schema when no more rows will come, and nil before.
func (p *Publisher) updateTable(ctx context.Context, parts []*tablePart, final *parquetpart.Schema) error {
	if err := inParallel(ctx, parts, func(t *tablePart) error {
		if t.chosen == nil || !t.chosen.isPublished {
			return p.withdrawOtherFiles(ctx, t)
		}
		return p.publishPart(ctx, t, final)
	}); err != nil {
		return err
	}
	return inParallel(ctx, parts, func(t *tablePart) error {
		if t.chosen == nil || t.chosen.isPublished || final == nil && t.hasExtraRows() { // their receipts may be on the way
			return nil
		}
		return p.publishPart(ctx, t, final)
	})
}

// publishPart makes the wanted rows of the chosen file the only ones of its part in the table. schema may be nil.
func (p *Publisher) publishPart(ctx context.Context, t *tablePart, schema *parquetpart.Schema) (err error) {
	if t.hasExtraRows() || schema != nil && !schema.Equal(t.chosen.schema) {
		err = p.rewritePart(ctx, t, schema)
	}
	if err == nil {
		err = p.withdrawOtherFiles(ctx, t)
	}
	if err == nil && !t.chosen.isPublished {
		err = p.moveIntoTable(ctx, t)
	}
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, errDamagedPart) {
		return fmt.Errorf("%w: run the job file or script again, which computes only what is missing", err)
	}
	return err
}

func (p *Publisher) rewritePart(ctx context.Context, t *tablePart, schema *parquetpart.Schema) error {
	old := t.chosen
	keep := old.positionsOf(&t.wanted)
	err := p.stageFile(ctx, t, func(w io.Writer) error {
		part, err := old.openContent(ctx)
		if err != nil {
			return err
		}
		defer part.Close()
		if part.checksum != old.checksum {
			return errDamagedPart
		}
		return part.Rewrite(ctx, w, keep, schema)
	})
	if err == nil && (t.chosen.positionsOf(&t.wanted).Len() != keep.Len() || t.hasExtraRows()) {
		err = errors.New("the new file has other rows")
	}
	if err != nil {
		return fmt.Errorf("rewrite %s: %w", old.path, err)
	}
	return nil
}

// stageFile writes and chooses a new file for a part.
func (p *Publisher) stageFile(ctx context.Context, t *tablePart, write func(io.Writer) error) error {
	p.writes <- struct{}{}
	defer func() { <-p.writes }()
	if err := destination.Write(ctx, StagedPath(p.options.To, p.options.Job, t.id), destination.Options{}, func(w io.Writer) error {
		if err := write(w); err != nil {
			return err
		}
		return p.checkTurn(ctx)
	}); err != nil {
		return err
	}
	return p.readStagedFile(ctx, t)
}

// readStagedFile adds and chooses the file that this job has staged for a part.
func (p *Publisher) readStagedFile(ctx context.Context, t *tablePart) error {
	f := &partFile{path: StagedPath(p.options.To, p.options.Job, t.id), id: t.id, job: p.options.Job}
	t.forgetFile(f.path)
	if err := f.readFooter(ctx, &p.schemas); err != nil {
		return err
	}
	t.files, t.chosen = append(t.files, f), f
	return nil
}

// withdrawOtherFiles removes the published files of a part but the chosen one.
func (p *Publisher) withdrawOtherFiles(ctx context.Context, t *tablePart) error {
	for _, f := range slices.Clone(t.files) {
		if f.isPublished && f != t.chosen {
			if err := p.removeFile(ctx, f.path); err != nil {
				return err
			}
			t.forgetFile(f.path)
		}
	}
	return nil
}

func (p *Publisher) moveIntoTable(ctx context.Context, t *tablePart) error {
	if err := p.checkTurn(ctx); err != nil {
		return err
	}
	f, staged := t.chosen, t.chosen.path
	f.path, f.isPublished, f.job = destination.Join(p.options.To, f.nameInTable(t.firstRecord)), true, 0
	return destination.Move(ctx, staged, f.path, f.size)
}

func (p *Publisher) removeFile(ctx context.Context, path string) error {
	if err := p.checkTurn(ctx); err != nil {
		return err
	}
	return destination.Remove(ctx, path)
}

// publishEmptyPart keeps a table without rows readable. Its columns are not known, and DuckDB needs one.
func (p *Publisher) publishEmptyPart(ctx context.Context) error {
	type row struct {
		Index int64 `parquet:"index"`
	}
	t := p.markChanged(0) // no receipt names rows of this id, so the next job removes it
	if err := p.stageFile(ctx, t, func(w io.Writer) error { return parquet.NewWriter(w, parquet.SchemaOf(row{})).Close() }); err != nil {
		return err
	}
	return p.moveIntoTable(ctx, t)
}

// removeLeftovers removes the staged files of lost attempts, of earlier jobs and of killed publishers.
func (p *Publisher) removeLeftovers(ctx context.Context, parts []*tablePart) error {
	byJob := map[uint64][]string{}
	for _, t := range parts {
		for _, f := range t.files {
			if !f.isPublished {
				byJob[f.job] = append(byJob[f.job], f.path)
			}
		}
	}
	leftovers := byJob[p.options.Job]
	delete(byJob, p.options.Job)
	for job, paths := range byJob {
		isNeeded, err := p.options.MayStillPublish(ctx, job)
		if err != nil {
			return err
		}
		if !isNeeded {
			leftovers = append(leftovers, paths...)
		}
	}
	leftovers = append(leftovers, abandonedWrites(p.options.To)...)
	return inParallel(ctx, leftovers, func(path string) error { return p.removeFile(ctx, path) })
}
