// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/data/destination"
	"github.com/volley-batch/volley/internal/data/export"
	"github.com/volley-batch/volley/internal/data/rowfiles"
	"github.com/volley-batch/volley/internal/text/spelling"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// A part ends at either of these.
const (
	partBytes = 64 << 20 // of its rows as JSON
	partRows  = 500_000
)

// ErrColumnsChanged says that new rows do not fit the parts so far. A new Writer has to get all rows.
var ErrColumnsChanged = errors.New("the columns have changed")

// Options say which table is written.
type Options struct {
	// To is a path or an s3:// URL.
	To     string
	Format export.Format
	Rows   export.RowKind
	// Jobs of one name and owner continue each other's table. JobID is a number.
	JobName, JobID string
	Owner          Owner
	// SubmittedAt is when the job was, in Unix milliseconds. No Drop.ID of the job is less.
	SubmittedAt int64
	// FindOwner is for a receipt without an owner. It returns that of the job with this number, or nil if no such job is
	// known to have written here; then the name alone counts.
	FindOwner func(ctx context.Context, jobID string) (*Owner, error)
	// SharesHome reports whether an owner is of the job's project, although a task has submitted one of their jobs from
	// its own folder. It may be nil, and is called concurrently.
	SharesHome func(earlier *Owner) bool
	// IsSlotUser is that of destination.MakeSharedFolder.
	IsSlotUser bool
	// CheckLease is called just before a part appears or is deleted, and fails if another writer may have taken over.
	CheckLease func(context.Context) error

	// The rest is for a table whose parts the tasks write. The functions are called concurrently.

	// Spec is that of the job, for Open and Inspect. HasProgramOf compares it with the spec of a TableRun.
	Spec *volleyv1.JobSpec
	// PlanUnits is set if the source is planned by unit. It returns Spec with the records that the job begins with.
	PlanUnits    func(context.Context, dataset.TableNotes) (*volleyv1.JobSpec, error)
	HasProgramOf func(described *volleyv1.JobSpec) bool
	// FileFolders are those of the job, also for a Publisher.
	FileFolders rowfiles.Folders
	// HasOtherSource, unless nil, reports whether a run has read its records from elsewhere than Spec does.
	HasOtherSource func(described *volleyv1.JobSpec) bool
	// IsRenamedFrom reports whether Volley would have given the job another name with another path to the same table.
	// It may be nil.
	IsRenamedFrom func(jobName string) bool
	// ReadBlob writes a piece of identities or keys. The error for a lost one wraps fs.ErrNotExist.
	ReadBlob func(ctx context.Context, digest []byte, w io.Writer) error
	// DescribeJob returns the whole run of a job of the cluster, or nil if it has no job that was submitted then.
	DescribeJob func(ctx context.Context, job uint64, submittedAt int64) (*volleyv1.TableRun, error)
	// RunCache may be set for Open and Inspect, if the submit reads the runs more than once.
	RunCache *RunCache

	// evidence is what a submit has found in the table.
	evidence evidence
	// actsForOwner is for a user's command on the folder itself, which is no job and leaves the owner as it is.
	actsForOwner bool
}

// readOwnReceipt refuses the part of a job with another name, user or project.
func (o *Options) readOwnReceipt(ctx context.Context, part string) (receipt, error) {
	r, err := folder(o.To).readReceipt(ctx, part)
	owner := r.Owner
	if err == nil && owner == nil && !o.actsForOwner {
		owner, err = o.FindOwner(ctx, strings.Split(part, "-")[1])
	}
	if err != nil {
		return r, err
	}
	return r, o.checkMayContinue(r.JobName, owner)
}

// checkMayContinue takes the name and the owner, which may be nil, of the job that has written a table.
func (o *Options) checkMayContinue(jobName string, owner *Owner) error {
	if o.mayContinue(jobName, owner) {
		return nil
	}
	table := fmt.Sprintf("%s has the table of %s", o.To, owner.describeJob(jobName))
	accepted := *o
	accepted.evidence.isAccepted = true
	if !accepted.mayContinue(jobName, owner) {
		return fmt.Errorf("%s: choose another folder in results.to, or remove that one if nobody needs it", table)
	}
	difference := "is from another folder, and has another function, command or file"
	if o.Owner.isOtherUser(owner) {
		difference = fmt.Sprintf("is of user %q", o.Owner.User)
	}
	return fmt.Errorf("%s, and this job %s: if it continues that one, %s takes the table over with its rows; otherwise choose another folder in results.to",
		table, difference, spelling.For(o.Spec).Option(spelling.Accept))
}

func (o *Options) mayContinue(jobName string, owner *Owner) bool {
	if o.actsForOwner || o.isOwner(jobName, owner) {
		return true
	}
	hasName := jobName == o.JobName || (o.IsRenamedFrom != nil && o.IsRenamedFrom(jobName))
	return hasName && owner != nil && o.Owner.mayAdopt(owner, o.evidence)
}

func (o *Options) isOwner(jobName string, owner *Owner) bool {
	switch {
	case jobName != o.JobName:
		return false
	case owner == nil, o.Owner.mayContinue(owner):
		return true
	default:
		return o.SharesHome != nil && !o.Owner.isOtherUser(owner) && o.SharesHome(owner)
	}
}

// Writer writes one table. After an error it can only be closed.
type Writer struct {
	options Options
	folder  folder
	rows    *export.Parts
	// pending are the rows since the last Flush.
	pending      []pendingRow
	pendingBytes int
	// columns is the signature of all parts; empty before the first Flush.
	columns string
	// parts were kept or written.
	parts map[string]bool
}

type pendingRow struct {
	hash  uint64
	bytes int
}

// NewWriter touches no file yet. The caller closes the writer.
func NewWriter(o Options) *Writer {
	o.RunCache = new(RunCache)
	return &Writer{options: o, folder: folder(o.To), rows: export.NewParts(o.Format, o.Rows), parts: map[string]bool{}}
}

// Close drops the rows that were not flushed.
func (w *Writer) Close() { w.rows.Discard() }

// Add takes a row. After the first Flush it writes a part whenever one is full.
func (w *Writer) Add(ctx context.Context, row *volleyv1.Child) error {
	hash := xxhash.NewWithSeed(xxhash.Sum64String(row.GetParams()))
	_, _ = hash.WriteString(row.GetOutput()) // never fails
	size := len(row.GetParams()) + len(row.GetOutput())
	w.pending, w.pendingBytes = append(w.pending, pendingRow{hash.Sum64(), size}), w.pendingBytes+size
	if err := w.rows.Add(row); err != nil || w.columns == "" || !isPartFull(len(w.pending), w.pendingBytes) {
		return err
	}
	return w.Flush(ctx)
}

func isPartFull(rows, bytes int) bool { return rows >= partRows || bytes >= partBytes }

// Flush makes the table have the rows that were added so far, if there are any, and no others.
func (w *Writer) Flush(ctx context.Context) error {
	if len(w.pending) == 0 {
		return nil
	}
	columns, err := w.rows.FixColumns()
	if err != nil {
		return err
	}
	missing := make(map[uint64]int, len(w.pending)) // records may be equal
	for _, row := range w.pending {
		missing[row.hash]++
	}
	if w.columns == "" {
		w.columns = columns
		err = w.keepValidParts(ctx, missing)
	} else if columns != w.columns {
		err = ErrColumnsChanged
	}
	for err == nil && len(w.pending) > 0 {
		err = w.writeNextPart(ctx, missing)
	}
	w.rows.Discard()
	w.pending, w.pendingBytes = nil, 0
	return err
}

// keepValidParts takes the rows of the parts that may stay out of missing, and discards the other parts. It changes
// nothing if any part is another job's.
func (w *Writer) keepValidParts(ctx context.Context, missing map[uint64]int) error {
	found, err := w.folder.listParts(ctx)
	if err != nil {
		return err
	}
	l, err := scanTable(ctx, w.options.To, nil, new(schemaSet))
	if err != nil {
		return err
	}
	// The receipt of such a part stays until Finish, in case that a lost writer still uploads it.
	isPartMissing := slices.Contains(slices.Collect(maps.Values(found)), false)
	outdated := map[string]receipt{}
	for _, f := range l.writerParts {
		part := f.name()
		r, err := w.options.readOwnReceipt(ctx, part)
		if err != nil {
			return err
		}
		if isPartMissing {
			if err := countWriterRows(ctx, f, r); err != nil {
				return err
			}
		}
		mayHaveMergedRows := f.whole.rows > uint64(len(r.RowHashes))
		if r.Columns == w.columns && !mayHaveMergedRows {
			w.parts[part] = takeAllOrNone(missing, r.RowHashes)
		}
		if w.parts[part] && (r.Owner == nil || r.Owner.Dir != w.options.Owner.Dir) {
			r.Owner = &w.options.Owner
			outdated[part] = r
		}
	}
	out := w.newRemover(l)
	if err := w.setTaskPartsAside(ctx, out, l); err != nil {
		return err
	}
	if err := w.discardOtherParts(ctx, out, l); err != nil {
		return err
	}
	for part, r := range outdated {
		_ = w.folder.writeReceipt(ctx, part, r) // the table is right without it, and the next job tries again
	}
	return nil
}

func (w *Writer) newRemover(l *listing) remover {
	return remover{options: &w.options, drop: max(nextDropID(l.aside), w.options.SubmittedAt), checkTurn: w.options.CheckLease}
}

// discardOtherParts takes out the parts of Writers that this one has neither kept nor written.
func (w *Writer) discardOtherParts(ctx context.Context, out remover, l *listing) error {
	others := &listing{writerParts: slices.DeleteFunc(slices.Clone(l.writerParts), func(f *partFile) bool { return w.parts[f.name()] })}
	if err := others.checkOwner(ctx, &w.options); err != nil {
		return err
	}
	return out.discardWriterParts(ctx, l, others.writerParts)
}

// setTaskPartsAside removes what the same owner's jobs have written with `writer: tasks`, and stops their publisher.
func (w *Writer) setTaskPartsAside(ctx context.Context, out remover, l *listing) error {
	if len(l.files) == 0 {
		return nil
	}
	if err := cmp.Or(l.checkOwnerOfTaskParts(ctx, &w.options), w.options.CheckLease(ctx)); err != nil {
		return err
	}
	if err := destination.Remove(ctx, w.folder.partPath(publisherFile)); err != nil {
		return err
	}
	if err := makeOwnFolders(&w.options); err != nil {
		return err
	}
	runs, err := l.updateManifest(ctx, &w.options, nil, new(schemaSet))
	if err != nil {
		return err
	}
	whole, err := replacement{}.planWholeFiles(ctx, l, runs)
	if err != nil {
		return err
	}
	if err := out.setWholeFilesAside(ctx, l, slices.DeleteFunc(whole.leaving, (*partFile).isWriterPart)); err != nil {
		return err
	}
	own := slices.DeleteFunc(l.listPublished(), (*partFile).isKept) // a waiting job may have staged the others
	return inParallel(ctx, listFilesOf(own), func(f *partFile) error { return out.setFileAside(ctx, f) })
}

// takeAllOrNone counts the hashes down, unless one of them is lacking.
func takeAllOrNone(counts map[uint64]int, hashes []uint64) bool {
	for n, hash := range hashes {
		if counts[hash] == 0 {
			for _, taken := range hashes[:n] {
				counts[taken]++
			}
			return false
		}
		counts[hash]--
	}
	return true
}

// writeNextPart takes pending rows until the missing ones among them fill a part.
func (w *Writer) writeNextPart(ctx context.Context, missing map[uint64]int) error {
	r := receipt{JobName: w.options.JobName, Owner: &w.options.Owner, Columns: w.columns}
	var wanted []bool
	for size := 0; len(w.pending) > 0 && !isPartFull(len(r.RowHashes), size); w.pending = w.pending[1:] {
		row := w.pending[0]
		wanted = append(wanted, missing[row.hash] > 0)
		if missing[row.hash] > 0 {
			missing[row.hash]--
			r.RowHashes, size = append(r.RowHashes, row.hash), size+row.bytes
		}
	}
	if len(r.RowHashes) == 0 {
		return nil
	}
	if !destination.IsURL(w.options.To) {
		if err := destination.MakeSharedFolder(w.folder.partPath(receiptFolder), w.options.IsSlotUser); err != nil {
			return err
		}
	}
	part := fmt.Sprintf("part-%s-%05d-%.8s.%s", w.options.JobID, len(w.parts), rand.Text(), w.options.Format)
	w.parts[part] = true
	return w.folder.writePart(ctx, part, r, func(file io.Writer) error { return w.rows.WriteNext(file, wanted) }, w.options.CheckLease)
}

// Finish is the last Flush. It also checks that all parts are still there, and deletes what lost writers have left.
func (w *Writer) Finish(ctx context.Context) error {
	if err := w.Flush(ctx); err != nil || w.columns == "" {
		return err
	}
	found, err := w.folder.listParts(ctx)
	if err != nil {
		return err
	}
	for part, isOurs := range w.parts {
		if isOurs && !found[part] {
			return fmt.Errorf("%s was removed while the job ran", w.folder.partPath(part))
		}
	}
	return w.removeLeftovers(ctx, found)
}

// removeLeftovers takes what listParts has found. It also deletes the parts of Writers that were set aside long enough.
func (w *Writer) removeLeftovers(ctx context.Context, found map[string]bool) error {
	l, err := scanTable(ctx, w.options.To, nil, new(schemaSet))
	if err != nil {
		return err
	}
	out := w.newRemover(l)
	if err := w.discardOtherParts(ctx, out, l); err != nil {
		return err
	}
	for part, isThere := range found {
		if isThere {
			continue
		}
		if err := w.options.CheckLease(ctx); err != nil {
			return err
		}
		if err := destination.Remove(ctx, w.folder.receiptPath(part)); err != nil {
			return err
		}
	}
	expired, _ := splitExpired(groupByDrop(l.aside), time.Now())
	return out.deleteAside(ctx, l.manifest, listWhole(expired))
}
