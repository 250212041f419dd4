// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/volley-batch/volley/internal/data/destination"
	"github.com/volley-batch/volley/internal/data/parquetpart"
	"github.com/volley-batch/volley/sharding"
)

// OpenPart is an open file with rows of a task's part.
type OpenPart struct {
	*parquetpart.Part
	// TaskRows are the numbers that its rows had when the task wrote them, in their order.
	TaskRows *sharding.Set

	// content is nil for the member of a file that is held.
	content  *destination.File
	checksum string
}

// Close closes the file.
func (p *OpenPart) Close() {
	if p.content != nil {
		p.content.Close()
	}
}

// Locator finds parts by their ids, also while they are published. It writes nothing, and is not safe for concurrent use.
type Locator struct {
	to string
	// files is the last listing, by the ids of parts.
	files  map[uint64][]*partFile
	merged []*partFile
}

// NewLocator touches no file yet.
func NewLocator(to string) *Locator { return &Locator{to: to} }

// OpenPart opens a published or staged part, which can be read until ctx ends. The error for one that is missing or
// damaged wraps fs.ErrNotExist.
func (l *Locator) OpenPart(ctx context.Context, id uint64) (*OpenPart, error) {
	for listings := 0; ; listings++ {
		for _, f := range l.files[id] {
			part, err := f.openContent(ctx)
			if !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, errDamagedPart) {
				return part, err
			}
		}
		if listings == 2 { // one listing may miss a part that is being rewritten
			return nil, fmt.Errorf("part %020d of %s: %w", id, l.to, fs.ErrNotExist)
		}
		if err := l.listParts(ctx); err != nil {
			return nil, err
		}
	}
}

// listParts reads footers only of merged files, whose names do not say which parts they have.
func (l *Locator) listParts(ctx context.Context) error {
	found, err := listTable(ctx, l.to)
	if err != nil {
		return err
	}
	merged := &listing{files: slices.DeleteFunc(found.listPublished(), func(f *partFile) bool { return !f.hasMergedName() })}
	if len(merged.files) > 0 {
		merged.manifest, err = readManifest(ctx, l.to)
		if err != nil {
			return err
		}
		if err := merged.readFooters(ctx, l.merged, new(schemaSet)); err != nil {
			return err
		}
	}
	l.merged = merged.files
	l.files = map[uint64][]*partFile{}
	for _, f := range listPartsOf(found.files) {
		l.files[f.id] = append(l.files[f.id], f)
	}
	return nil
}
