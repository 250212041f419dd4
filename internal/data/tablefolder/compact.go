// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
)

// ErrNotReady says that a table can be compacted only after a job has run to its end.
var ErrNotReady = errors.New("it cannot be compacted yet")

// Compacted counts the files of a table.
type Compacted struct {
	// Before and After are the parts that readers find.
	Before, After int
	// Changed are those that a user has changed, and that stay as they are.
	Changed int
	// Kept were merged and then set aside for good, since Volley's record does not show that it has made them.
	Kept int
}

// Compact merges the small parts of a table, and changes none of its rows. It needs no coordinator. After a kill some
// rows may be in two files, until Compact or a job runs again.
func Compact(ctx context.Context, to string) (Compacted, error) {
	return compactWith(ctx, to, func(context.Context) error { return nil })
}

// compactWith takes Options.CheckLease.
func compactWith(ctx context.Context, to string, checkLease func(context.Context) error) (Compacted, error) {
	before, err := listTable(ctx, to)
	if err != nil {
		return Compacted{}, err
	}
	if len(before.listPublished()) == 0 {
		return Compacted{}, fmt.Errorf("%s: %w", to, ErrNoTable)
	}
	if err := checkReadyToCompact(ctx, to); err != nil {
		return Compacted{}, err
	}
	p := newOwnersPublisher(to, before.aside)
	p.options.CheckLease = checkLease
	parts, err := keepAllRows(ctx, p)
	if err != nil {
		return Compacted{}, err
	}
	if err := p.updateTable(ctx, parts, nil); err != nil { // it removes the doubles of a killed merge
		return Compacted{}, err
	}
	if err := (merger{p}).mergeSmallFiles(ctx, parts, onRequest); err != nil {
		return Compacted{}, err
	}
	if err := tidyAfterCompaction(ctx, p); err != nil {
		return Compacted{}, err
	}
	after := p.listing
	return Compacted{
		Before: len(before.listPublished()), After: len(listFilesOf(after.listPublished())),
		Changed: len(listWhole(after.files)), Kept: len(listWhole(after.aside)) - len(listWhole(before.aside)),
	}, nil
}

// checkReadyToCompact spares a running job, which another publisher would stop.
func checkReadyToCompact(ctx context.Context, to string) error {
	var last publisherNote
	if err := readNote(ctx, to, publisherFile, &last); err != nil {
		return err
	}
	m, err := readManifest(ctx, to)
	if err != nil {
		return err
	}
	if last.Job != commandJob && m.stored != nil && m.FinishedRun < last.SubmittedAt {
		return fmt.Errorf("job %d still writes %s, or was interrupted, so %w: wait for it, or run the job file or script again", last.Job, to, ErrNotReady)
	}
	runs, err := listRuns(ctx, to)
	if err == nil && len(runs) == 0 { // describeLastWriter needs the note of the last publisher
		return fmt.Errorf("%s does not say which records its rows came from, so %w: run the job file or script again", to, ErrNotReady)
	}
	return err
}

// keepAllRows scans the folder, and returns the parts that readers find.
func keepAllRows(ctx context.Context, p *Publisher) ([]*tablePart, error) {
	l, err := scanKeepingWholeFiles(ctx, p)
	if err != nil {
		return nil, err
	}
	if l.listResurfaced().countRows() > 0 {
		return nil, fmt.Errorf("%s has rows that a run has dropped, or that are also in a part that you have changed, so %w: "+
			"run the job file or script again, which takes them out", p.options.To, ErrNotReady)
	}
	p.keepRows(collectRows(l.listPublished()))
	parts, err := p.findChangedParts(ctx)
	if err != nil {
		return nil, err
	}
	parts = slices.DeleteFunc(parts, func(t *tablePart) bool { return t.chosen == nil })
	if slices.ContainsFunc(parts, func(t *tablePart) bool { return t.missingRows() > 0 || !t.chosen.isPublished }) {
		return nil, fmt.Errorf("%s has several versions of a part, so %w: run the job file or script again", p.options.To, ErrNotReady)
	}
	return parts, nil
}

func scanKeepingWholeFiles(ctx context.Context, p *Publisher) (*listing, error) {
	l, err := p.scanFolder(ctx)
	p.whole.staying = append(p.whole.staying, p.whole.leaving...)
	p.whole.leaving = nil
	return l, err
}

// tidyAfterCompaction stores the manifest, and removes the digests of the old files and what a killed Compact has staged.
func tidyAfterCompaction(ctx context.Context, p *Publisher) error {
	l, err := scanKeepingWholeFiles(ctx, p)
	if err != nil {
		return err
	}
	var leftovers []string
	for _, f := range l.files {
		if !f.isPublished && f.job == commandJob && f.members != nil {
			leftovers = append(leftovers, f.path)
		}
	}
	if err := p.removeFiles(ctx, leftovers); err != nil {
		return err
	}
	return p.removeOldDigests(ctx, slices.Collect(maps.Values(p.parts)), l.aside)
}
