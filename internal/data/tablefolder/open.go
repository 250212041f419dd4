// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/data/destination"
	"github.com/volley-batch/volley/internal/data/inventory"
)

// keptMarkers is for how many submits a folder has markers. The nodes of an older job send their parts by digest.
const keptMarkers = 32

// Opened is what a submit finds in the folder of a table whose parts the tasks write.
type Opened struct {
	// FolderID is for HasMarker. Each submit has its own, so that an earlier copy of the folder does not pass for it.
	FolderID  string
	Inventory *inventory.Inventory
	// Foreign are the names of Parquet files that are no parts. They are never deleted.
	Foreign []string
}

// Inspect is Open without writing anything, and so without a FolderID.
func Inspect(ctx context.Context, o Options) (*Opened, error) {
	l, err := scanTable(ctx, o.To, nil, new(schemaSet))
	if err != nil {
		return nil, err
	}
	found := &inventory.Inventory{Parts: map[uint64]inventory.Part{}}
	if found.OtherRows, err = l.checkOwner(ctx, &o); err != nil {
		return nil, err
	}
	for _, f := range l.files {
		if before, ok := found.Parts[f.id]; f.rows != nil && (!ok || f.rows.Len() > before.Rows.Len()) {
			found.Parts[f.id] = inventory.Part{Rows: f.rows, IsPublished: f.isPublished}
		}
	}
	return &Opened{Inventory: found, Foreign: l.foreign}, nil
}

// Open prepares a folder for the tasks of a new job, unless it has another job's table. It changes no part.
func Open(ctx context.Context, o Options) (*Opened, error) {
	opened, err := Inspect(ctx, o)
	if err != nil {
		return nil, err
	}
	if err := takeOwnership(ctx, &o); err != nil {
		return nil, err
	}
	removeOldMarkers(ctx, o.To)
	opened.FolderID = fmt.Sprintf("%d-%.16s", time.Now().UnixMilli(), rand.Text())
	return opened, destination.Write(ctx, markerPath(o.To, opened.FolderID), destination.Options{}, func(io.Writer) error { return nil })
}

// removeOldMarkers ignores errors: markers are empty, and the next submit tries again.
func removeOldMarkers(ctx context.Context, to string) {
	dir := destination.Join(to, receiptFolder)
	entries, _ := destination.List(ctx, dir)
	markers := slices.DeleteFunc(entries, func(e destination.Entry) bool { return !strings.HasSuffix(e.Name, markerSuffix) })
	for _, e := range markers[:max(len(markers)+1-keptMarkers, 0)] {
		_ = destination.Remove(ctx, destination.Join(dir, e.Name))
	}
}
