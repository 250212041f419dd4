// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/volley-batch/volley/internal/data/destination"
)

const (
	// filesAtOnce hides the latency of S3 and of file servers.
	filesAtOnce = 32
	// maxListings bounds how often a folder is listed because a publisher has moved its files meanwhile.
	maxListings = 4
)

// listing is what the folder of a table has.
type listing struct {
	// files are the parts of tasks, the published ones first. scanTable puts the members of merged files in their place.
	files []*partFile
	// aside are as listAside returns them. Only readAsideFooters completes them.
	aside []*partFile
	// writerParts are those of a Writer. checkOwner counts their rows.
	writerParts []*partFile
	// foreign are the names of other Parquet files.
	foreign []string
	// manifest is set by scanTable.
	manifest *manifest
}

// listTable lists the staged files first, so that it misses none that is published meanwhile.
func listTable(ctx context.Context, to string) (*listing, error) {
	staging := destination.Join(to, stagingFolder)
	staged, stagedErr := destination.List(ctx, staging)
	published, err := destination.List(ctx, to)
	if err != nil {
		return nil, err
	}
	l := &listing{}
	for _, e := range published {
		switch f := parsePartFile(to, e, true); {
		case f != nil:
			l.files = append(l.files, f)
		case partName.MatchString(e.Name):
			l.writerParts = append(l.writerParts, newWriterPart(to, e))
		case strings.HasSuffix(strings.ToLower(e.Name), ".parquet"):
			l.foreign = append(l.foreign, e.Name)
		}
	}
	for _, e := range staged {
		if f := parsePartFile(staging, e, false); f != nil {
			l.files = append(l.files, f)
		}
	}
	l.aside, err = listAside(ctx, to)
	return l, cmp.Or(stagedErr, err)
}

// listPublished returns the files that readers find.
func (l *listing) listPublished() []*partFile {
	return slices.DeleteFunc(slices.Clone(l.files), func(f *partFile) bool { return !f.isPublished })
}

// listInTable also returns the staged files of parts that have no published one, as after a kill during a rewrite.
func (l *listing) listInTable() []*partFile {
	published := indexFiles(l.listPublished())
	changed := l.listRowsOfChangedFiles() // the user's version takes their place
	return slices.DeleteFunc(slices.Clone(l.files), func(f *partFile) bool {
		return !f.isPublished && (len(published[f.id]) > 0 || !f.positionsOf(changed.ofPart(f.id)).Empty())
	})
}

// listRowsOfChangedFiles leaves out the rows that another file has kept in the table when the changed one left it.
func (l *listing) listRowsOfChangedFiles() rowSets {
	all := rowSets{}
	for _, f := range listWhole(slices.Concat(l.files, l.aside)) {
		entry := l.manifest.Parts[f.whole.name]
		rows := entry.Rows.clone()
		if f.aside != nil {
			rows.subtract(entry.Doubled)
		}
		if f.countRows() > 0 {
			all.union(rows)
		}
	}
	return all
}

// listMergedRows returns the rows of the members of merged files.
func (l *listing) listMergedRows() rowSets {
	return collectRows(slices.DeleteFunc(l.listPublished(), func(f *partFile) bool { return f.mergedIn == nil }))
}

// listResurfaced returns the rows that the next run takes out unless they are of its records. All footers were read.
func (l *listing) listResurfaced() rowSets {
	found := l.listDroppedInTable()
	found.union(l.listDoubledInChanged())
	return found
}

// listDroppedInTable returns the rows that are in the table although a run has dropped them, as after a newer copy of
// the folder was written over an older one. Rows that come back properly have another id.
func (l *listing) listDroppedInTable() rowSets {
	dropped := collectRowsByOrigin(l.aside)
	dropped.union(l.manifest.Outdated)
	found := dropped.intersection(collectRows(l.listInTable()))
	for id, files := range indexFiles(l.listPublished()) { // a part only loses rows, so this needs no record of the drop
		if len(files) < 2 || !slices.ContainsFunc(files, func(f *partFile) bool { return f.mergedIn != nil }) {
			continue
		}
		for _, f := range files {
			lacking := collectRows(files)
			lacking.subtract(rowSets{id: f.rows})
			found.union(lacking)
		}
	}
	return found
}

// listCopiedRows is listDroppedInTable without the rows of runs that were killed before they had replaced a merged file.
func (l *listing) listCopiedRows() rowSets {
	unfinished := slices.DeleteFunc(slices.Clone(l.aside), func(f *partFile) bool { return f.aside.drop <= l.manifest.FinishedRun })
	copied := l.listDroppedInTable()
	copied.subtract(collectRowsByOrigin(unfinished).intersection(l.listMergedRows()))
	return copied
}

// listDoubledInChanged returns the rows that are in two files because of a merge, one of which a user has changed.
func (l *listing) listDoubledInChanged() rowSets {
	doubled := rowSets{}
	published := indexFiles(l.listPublished())
	for _, changed := range listWhole(l.files) {
		for id, rows := range l.manifest.Parts[changed.whole.name].Rows {
			for _, f := range published[id] {
				if changed.whole.rows > 0 && (changed.hasMergedName() || f.mergedIn != nil) {
					doubled.union(rowSets{id: rows}.intersection(f.listRows()))
				}
			}
		}
	}
	return doubled
}

// readAsideFooters is readFooters for the rows that were set aside.
func (l *listing) readAsideFooters(ctx context.Context, known []*partFile, schemas *schemaSet) error {
	aside := &listing{files: l.aside, manifest: l.manifest}
	err := aside.readFooters(ctx, known, schemas)
	l.aside = aside.files
	l.manifest.markChangedAside(l.aside)
	return err
}

// updateManifest reads the footers of what was set aside, except of the known files, and stores nothing. It returns the
// runs if the table has changed parts, and does not read them otherwise.
func (l *listing) updateManifest(ctx context.Context, o *Options, known []*partFile, schemas *schemaSet) (runs []*run, err error) {
	if err := l.readAsideFooters(ctx, known, schemas); err != nil {
		return nil, err
	}
	if len(listWhole(l.files)) > 0 {
		if runs, err = readRuns(ctx, o); err != nil {
			return nil, err
		}
	}
	l.manifest.update(l, runs)
	return runs, nil
}

// scanTable is listTable with the manifest and the footers read, except of the known files.
func scanTable(ctx context.Context, to string, known []*partFile, schemas *schemaSet) (l *listing, err error) {
	for range maxListings {
		if l, err = listTable(ctx, to); err != nil {
			return nil, err
		}
		l.manifest, err = readManifest(ctx, to)
		if err != nil {
			return nil, err
		}
		listed := len(l.files)
		if err := l.readFooters(ctx, known, schemas); err != nil {
			return nil, err
		}
		if len(l.files) == listed {
			break
		}
		known = l.files
	}
	l.files = listPartsOf(l.files)
	return l, nil
}

// readFooters reads only the files that are not known and not in the index. It drops those that have vanished.
func (l *listing) readFooters(ctx context.Context, known []*partFile, schemas *schemaSet) error {
	byPath := make(map[string]*partFile, len(known))
	for _, f := range known {
		byPath[f.path] = f.file()
	}
	err := inParallel(ctx, l.files, func(f *partFile) error {
		if f.whole != nil { // it was set aside, and its name says enough
			return nil
		}
		if before := byPath[f.path]; before != nil && before.isUnchanged(ctx, f) {
			before.version = f.version
			*f = *before
			f.updateMembers()
			return nil
		}
		if l.manifest.index.complete(f, schemas) {
			return nil
		}
		err := f.readFooter(ctx, schemas)
		if errors.Is(err, fs.ErrNotExist) {
			f.path, err = "", nil
		}
		return err
	})
	l.files = slices.DeleteFunc(l.files, func(f *partFile) bool { return f.path == "" })
	return err
}

// checkOwner refuses the table of another job, and counts the rows in the parts of a Writer.
func (l *listing) checkOwner(ctx context.Context, o *Options) error {
	if err := l.checkOwnerOfTaskParts(ctx, o); err != nil {
		return err
	}
	for _, f := range l.writerParts {
		r, err := o.readOwnReceipt(ctx, f.name())
		if errors.Is(err, fs.ErrNotExist) {
			err = errUnlisted(f.path)
		}
		if err != nil {
			return err
		}
		if err := countWriterRows(ctx, f, r); err != nil {
			return err
		}
	}
	return nil
}

// checkOwnerOfTaskParts gives a folder without parts to any job.
func (l *listing) checkOwnerOfTaskParts(ctx context.Context, o *Options) error {
	if len(l.files) == 0 {
		return nil
	}
	var note ownerNote
	switch err := readNote(ctx, o.To, ownerFile, &note); {
	case err != nil:
		return err
	case o.actsForOwner, note.Owner != nil && note.isOwnedBy(o):
	case note.Owner != nil:
		return o.checkMayContinue(note.JobName, note.Owner)
	case l.files[0].isPublished:
		return fmt.Errorf("%s has parts of a table, and no %s that says whose they are: put that back, remove them, or choose another folder in results.to", o.To, ownerFile)
	}
	return nil
}

// inParallel calls f with all items, and begins no more after an error.
func inParallel[T any](ctx context.Context, items []T, f func(T) error) error {
	group, failed := errgroup.WithContext(ctx)
	group.SetLimit(filesAtOnce)
	for i := 0; i < len(items) && failed.Err() == nil; i++ {
		group.Go(func() error { return f(items[i]) })
	}
	if err := group.Wait(); err != nil {
		return err
	}
	return context.Cause(ctx)
}
