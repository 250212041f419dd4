// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/volley-batch/volley/internal/data/destination"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

const (
	asideFolder = receiptFolder + "/aside"
	// KeptPattern matches, in the folder of a table, the files that were set aside for good.
	KeptPattern = asideFolder + "/*.kept"
	// AsideDays is how long the rows that a run has dropped are kept.
	AsideDays = 7
	// maxExtraAsideBytes is by how much all drops together may exceed the largest one.
	maxExtraAsideBytes = 5 << 30
)

var asideName = lazyregexp.New(`^(\d{13})-(\d{13})-(\d{20})-(\d+)(-fresh)?\.(?:aside|(part-.+)\.(whole|kept))$`)

// asideNote is what the name of a file says about rows that were set aside. Times are in Unix milliseconds.
type asideNote struct {
	// drop is when the job was submitted that has dropped them.
	drop, droppedAt int64
	// origin is the id of the part that they were in, and by which the runs know them.
	origin, rows uint64
	// isByFreshRun: the user wanted nothing reused then, so neither these rows nor older ones come back unasked.
	isByFreshRun bool
}

// pathFor takes nil for rows of a task's part. Older programs do not know the names of whole files, and so leave them.
func (n asideNote) pathFor(to string, whole *wholeFile) string {
	var ending string
	switch {
	case whole == nil:
		ending = "aside"
	case whole.isKept:
		ending = whole.name + ".kept"
	default:
		ending = whole.name + ".whole"
	}
	mark := ""
	if n.isByFreshRun {
		mark = "-fresh"
	}
	return destination.Join(to, fmt.Sprintf("%s/%013d-%013d-%020d-%d%s.%s", asideFolder, n.drop, n.droppedAt, n.origin, n.rows, mark, ending))
}

// listAside returns the files with rows that were set aside, the oldest drop first. Each is a part with an id of its
// own, so that it can enter the table beside what is left of its origin.
func listAside(ctx context.Context, to string) (files []*partFile, _ error) {
	dir := destination.Join(to, asideFolder)
	entries, err := destination.List(ctx, dir)
	for _, e := range entries {
		match := asideName.FindStringSubmatch(e.Name)
		if match == nil {
			continue
		}
		n := &asideNote{isByFreshRun: match[5] != ""}
		n.drop, _ = strconv.ParseInt(match[1], 10, 64)
		n.droppedAt, _ = strconv.ParseInt(match[2], 10, 64)
		n.origin, _ = strconv.ParseUint(match[3], 10, 64)
		n.rows, _ = strconv.ParseUint(match[4], 10, 64)
		sum := sha256.Sum256([]byte(e.Name))
		f := &partFile{path: destination.Join(dir, e.Name), id: max(binary.LittleEndian.Uint64(sum[:]), 1), size: e.Size, version: e.Version, aside: n}
		if match[6] != "" {
			f.whole = &wholeFile{name: match[6], rows: n.rows, isKept: match[7] == "kept"}
		}
		files = append(files, f)
	}
	return files, err
}

// listReusableAside returns those files of listAside whose rows a run may take back by itself, the newest first.
func listReusableAside(files []*partFile) (reusable []*partFile) {
	for _, f := range slices.Backward(files) {
		if f.aside.isByFreshRun {
			break
		}
		reusable = append(reusable, f)
	}
	return reusable
}

// Drop is the rows that one run has set aside.
type Drop struct {
	// ID is when the run was submitted, in Unix milliseconds.
	ID    int64
	Rows  uint64
	Bytes int64
	// KeptUntil is the time after which the next run deletes the rows, except those of KeptFiles.
	KeptUntil time.Time
	// KeptFiles are the paths of the files that no run deletes, since Volley's record does not show that it has made them.
	KeptFiles []string
	// KeptRows and KeptBytes are their share of Rows and Bytes.
	KeptRows  uint64
	KeptBytes int64

	files []*partFile
}

func (d Drop) expiringBytes() int64 { return d.Bytes - d.KeptBytes }

// nextDropID returns the present time, unless a file of listAside is of that drop or a later one.
func nextDropID(aside []*partFile) int64 {
	id := time.Now().UnixMilli()
	for _, f := range aside {
		id = max(id, f.aside.drop+1)
	}
	return id
}

// ListDrops returns what the runs of a table have set aside, the oldest first. It only lists a folder.
func ListDrops(ctx context.Context, to string) ([]Drop, error) {
	files, err := listAside(ctx, to)
	return groupByDrop(files), err
}

func groupByDrop(files []*partFile) (drops []Drop) {
	for _, f := range files {
		if len(drops) == 0 || drops[len(drops)-1].ID != f.aside.drop {
			drops = append(drops, Drop{ID: f.aside.drop})
		}
		d := &drops[len(drops)-1]
		d.Rows += f.aside.rows
		d.Bytes += f.size
		d.KeptUntil = time.UnixMilli(f.aside.droppedAt).AddDate(0, 0, AsideDays) // the last file is the newest
		d.files = append(d.files, f)
		if f.isKept() {
			d.KeptFiles = append(d.KeptFiles, f.path)
			d.KeptRows += f.aside.rows
			d.KeptBytes += f.size
		}
	}
	return drops
}

// splitExpired returns the files of the drops that are too old or take too much room, and those of the others. The
// oldest go first, so the newest always has room.
func splitExpired(drops []Drop, now time.Time) (expired, kept []*partFile) {
	for n, d := range drops {
		total := int64(0)
		for _, left := range drops[n:] {
			total += left.expiringBytes()
		}
		largest := slices.MaxFunc(drops[n:], func(a, b Drop) int { return cmp.Compare(a.expiringBytes(), b.expiringBytes()) })
		isOver := now.After(d.KeptUntil) || total > largest.expiringBytes()+maxExtraAsideBytes
		for _, f := range d.files {
			if isOver && !f.isKept() {
				expired = append(expired, f)
			} else {
				kept = append(kept, f)
			}
		}
	}
	return expired, kept
}
