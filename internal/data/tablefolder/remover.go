// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"sync"
	"time"

	"github.com/volley-batch/volley/internal/data/destination"
)

// remover takes files out of a table, and deletes those that were set aside. Both kinds of writers do so only through it.
type remover struct {
	options *Options
	// drop and isByFreshRun are those of asideNote.
	drop         int64
	isByFreshRun bool
	// checkTurn comes before each change.
	checkTurn func(context.Context) error
}

// mayDelete is the rule for deleting: Volley's own record says that it has made what the file has now.
func (r remover) mayDelete(ctx context.Context, f *partFile) (bool, error) {
	switch {
	case f.whole == nil:
		return matchesDigest(ctx, r.options.To, f)
	case f.whole.isKept:
		return false, nil
	}
	return matchesReceipt(ctx, f, r.receiptPath(f))
}

// receiptPath is for a part of a Writer, whose receipt moves with it.
func (r remover) receiptPath(f *partFile) string {
	if f.aside != nil {
		return f.path + receiptSuffix
	}
	return folder(r.options.To).receiptPath(f.whole.name)
}

// markIfKept applies mayDelete to a whole file that is about to leave the table.
func (r remover) markIfKept(ctx context.Context, f *partFile) error {
	isOwn, err := r.mayDelete(ctx, f)
	if err != nil || isOwn {
		return ignoreMissing(err)
	}
	f.whole.isKept = true
	return nil
}

func (r remover) markKeptFiles(ctx context.Context, files []*partFile) error {
	return inParallel(ctx, files, func(f *partFile) error { return r.markIfKept(ctx, f) })
}

// noteFor describes so many rows of a file that are set aside now.
func (r remover) noteFor(f *partFile, rows uint64) asideNote {
	return asideNote{drop: r.drop, droppedAt: time.Now().UnixMilli(), origin: f.id, rows: rows, isByFreshRun: r.isByFreshRun}
}

// discardPart deletes a task's part whose rows are all in other files, or else sets it aside for good.
func (r remover) discardPart(ctx context.Context, f *partFile) error {
	switch isOwn, err := r.mayDelete(ctx, f); {
	case err != nil:
		return ignoreMissing(err)
	case isOwn:
		return r.deleteFile(ctx, f)
	}
	f.markChanged(originalPartName(f), 0)
	return r.moveAside(ctx, f)
}

// setPartAside takes a task's part out of the table with all its rows. Its digest is checked only when it expires.
func (r remover) setPartAside(ctx context.Context, f *partFile) error {
	if err := f.readFooter(ctx, new(schemaSet)); err != nil { // it may have been changed since
		return ignoreMissing(err)
	}
	if f.countRows() == 0 && !f.isKept() {
		return r.discardPart(ctx, f)
	}
	return r.moveAside(ctx, f)
}

// setFileAside is setPartAside for a file that may be merged. Each of its members becomes a file of its own.
func (r remover) setFileAside(ctx context.Context, f *partFile) error {
	if f.members == nil {
		return r.setPartAside(ctx, f)
	}
	if err := f.hold(ctx); err != nil {
		return ignoreMissing(err)
	}
	defer f.release()
	for _, m := range f.members {
		path := r.noteFor(m, m.countRows()).pathFor(r.options.To, nil)
		if err := writeWithDigest(ctx, r.options.To, path, m.id, readAccessOfMember(m), func(w io.Writer) error { return m.copyRows(ctx, w, m.rows, nil) }, r.checkTurn); err != nil {
			return err
		}
	}
	return r.discardPart(ctx, f)
}

// discardWriterParts deletes parts whose rows the coordinator has. If any must be kept, it sets all aside, so that a
// restore gives the table as it was.
func (r remover) discardWriterParts(ctx context.Context, l *listing, parts []*partFile) error {
	if err := r.markKeptFiles(ctx, parts); err != nil {
		return err
	}
	if slices.ContainsFunc(parts, (*partFile).isKept) {
		return r.moveWholeFilesAside(ctx, l, parts)
	}
	for _, f := range parts {
		if err := r.deleteFile(ctx, f); err != nil {
			return err
		}
	}
	return nil
}

// setWholeFilesAside takes some whole files of l out of the table.
func (r remover) setWholeFilesAside(ctx context.Context, l *listing, files []*partFile) error {
	if err := r.markKeptFiles(ctx, files); err != nil || len(files) == 0 {
		return err
	}
	return r.moveWholeFilesAside(ctx, l, files)
}

func (r remover) moveWholeFilesAside(ctx context.Context, l *listing, files []*partFile) error {
	if err := makeOwnFolders(r.options); err != nil {
		return err
	}
	if l.manifest.WholeBefore[r.drop] == nil { // else this run was killed halfway
		l.manifest.WholeBefore[r.drop] = listNames(slices.Concat(listWhole(l.files), l.writerParts))
	}
	if err := l.manifest.store(ctx, r.options.To, r.checkTurn); err != nil {
		return err
	}
	for _, isKept := range []bool{false, true} { // so that after a kill, discardWriterParts decides the same
		some := slices.DeleteFunc(slices.Clone(files), func(f *partFile) bool { return f.isKept() != isKept })
		if err := inParallel(ctx, some, func(f *partFile) error { return r.moveAside(ctx, f) }); err != nil {
			return err
		}
	}
	return nil
}

func (r remover) moveAside(ctx context.Context, f *partFile) error {
	note := r.noteFor(f, f.countRows())
	to := note.pathFor(r.options.To, f.whole)
	if err := r.moveFile(ctx, f, to, to+receiptSuffix); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := makeOwnFolders(r.options); err != nil { // the user has deleted the part, or the folder
		return err
	}
	return ignoreMissing(r.moveFile(ctx, f, to, to+receiptSuffix))
}

// moveBack returns a whole file to the table.
func (r remover) moveBack(ctx context.Context, f *partFile) error {
	table := folder(r.options.To)
	to := table.partPath(f.whole.name)
	other, err := destination.Open(ctx, to)
	if err == nil {
		other.Close()
		return fmt.Errorf("%s would replace %s: move that away, and restore again", f.path, to)
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return r.moveFile(ctx, f, to, table.receiptPath(f.whole.name))
}

// moveFile never leaves the part of a Writer without a receipt.
func (r remover) moveFile(ctx context.Context, f *partFile, to, receiptTo string) error {
	if err := r.checkTurn(ctx); err != nil {
		return err
	}
	if !f.isWriterPart() {
		return destination.Move(ctx, f.path, to, f.size)
	}
	copyReceipt := func(w io.Writer) error { return copyContent(ctx, w, r.receiptPath(f)) }
	if err := destination.Write(ctx, receiptTo, destination.Options{}, copyReceipt); ignoreMissing(err) != nil {
		return err
	}
	if err := destination.Move(ctx, f.path, to, f.size); err != nil {
		return err
	}
	return destination.Remove(ctx, r.receiptPath(f))
}

// deleteAside deletes files that were set aside, except those that mayDelete keeps. It notes such parts of tasks in m.
func (r remover) deleteAside(ctx context.Context, m *manifest, files []*partFile) error {
	var manifestMu sync.Mutex
	return inParallel(ctx, files, func(f *partFile) error {
		isOwn, err := r.mayDelete(ctx, f)
		switch {
		case err != nil:
			return ignoreMissing(err)
		case isOwn:
			return r.deleteFile(ctx, f)
		case f.isWriterPart(): // the new name spares later runs the reading
			to := f.aside.pathFor(r.options.To, &wholeFile{name: f.whole.name, isKept: true})
			return r.moveFile(ctx, f, to, to+receiptSuffix)
		case f.whole == nil:
			manifestMu.Lock()
			defer manifestMu.Unlock()
			m.keepAside(f)
		}
		return nil
	})
}

// deleteFile is for a file that mayDelete has passed.
func (r remover) deleteFile(ctx context.Context, f *partFile) error {
	if err := r.checkTurn(ctx); err != nil {
		return err
	}
	if err := destination.Remove(ctx, f.path); err != nil || !f.isWriterPart() {
		return err
	}
	return destination.Remove(ctx, r.receiptPath(f))
}
