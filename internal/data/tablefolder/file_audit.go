// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"sync"
	"syscall"

	"github.com/cespare/xxhash/v2"

	"github.com/volley-batch/volley/internal/data/dataset/remote"
	"github.com/volley-batch/volley/internal/data/destination"
	"github.com/volley-batch/volley/internal/data/rowfiles"
)

// fileAudit compares the file lists of a table with each other. It is for one call.
type fileAudit struct {
	*listFolder
	to      string
	folders rowfiles.Folders
	// held are the rows that count, by the part of their list.
	held   rowSets
	sorter pathSorter

	// mu guards the rest while the lists are read. lost are held rows without their files.
	mu           sync.Mutex
	lost         rowSets
	needsListing bool
}

func newFileAudit(ctx context.Context, o *Options, held rowSets) (*fileAudit, error) {
	lists, err := openListFolder(ctx, o.To)
	return &fileAudit{to: o.To, folders: o.FileFolders, listFolder: lists, held: held, lost: rowSets{}}, err
}

// findLostRows returns the held rows whose files are gone, or have been replaced by those of other rows.
func (a *fileAudit) findLostRows(ctx context.Context) (rowSets, error) {
	defer a.sorter.close()
	if err := a.collectClaims(ctx, a.checkPresence); err != nil {
		return nil, err
	}
	if err := a.listObjects(ctx); err != nil {
		return nil, err
	}
	err := a.sorter.eachPath(func(claims []fileClaim) {
		listed := slices.IndexFunc(claims, func(c fileClaim) bool { return c.has(claimIsObject) })
		writers := a.findLastWriters(claims)
		for _, c := range claims {
			if !c.has(claimIsHeld) {
				continue
			}
			isMissing := c.content == 0
			if c.has(claimNeedsObject) {
				isMissing = isMissing || listed < 0 || a.isOtherObject(c, claims[listed])
			}
			if _, isReplaced := a.findReplacement(c, writers); isMissing || isReplaced {
				a.lost.ofPart(a.lists[c.list].part).AddRange(uint64(c.row), 1)
			}
		}
	})
	return a.lost, err
}

// isOtherObject is for a table that some workers do not see. They write objects before their lists reach the table.
func (a *fileAudit) isOtherObject(c, object fileClaim) bool {
	return !destination.IsURL(a.to) && object.size != c.size
}

// checkPresence looks for a local file, and leaves an object to the listing. Files in other folders than the job's are of
// rows that it does not compute.
func (a *fileAudit) checkPresence(f rowfiles.File, c *fileClaim) error {
	where, isOfJob := a.folders.Locate(f.Path)
	if !isOfJob {
		return nil
	}
	if destination.IsURL(where) {
		c.flags |= claimNeedsObject
		a.mu.Lock()
		defer a.mu.Unlock()
		a.needsListing = true
		return nil
	}
	_, err := os.Stat(where)
	if !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, syscall.ENOTDIR) {
		return err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.lost.ofPart(a.lists[c.list].part).AddRange(f.Row, 1)
	return nil
}

// collectClaims calls checkHeld concurrently, for the files of held rows.
func (a *fileAudit) collectClaims(ctx context.Context, checkHeld func(rowfiles.File, *fileClaim) error) error {
	return a.readLists(ctx, func(position int, encoded []byte) error {
		list := a.lists[position]
		files, err := rowfiles.DecodeList(encoded) // a damaged one has none
		held := a.held[list.part]
		if err != nil && held != nil {
			a.mu.Lock()
			defer a.mu.Unlock()
			a.lost.ofPart(list.part).Union(held)
		}
		claims := make([]fileClaim, len(files))
		for i, f := range files {
			claims[i] = fileClaim{path: a.hashPath(f.Path), content: f.Hash, list: uint32(position), row: uint32(f.Row), size: uint32(f.Size)}
			if held == nil || !held.ContainsRange(f.Row, 1) {
				continue
			}
			claims[i].flags = claimIsHeld
			if err := checkHeld(f, &claims[i]); err != nil {
				return err
			}
		}
		return a.sorter.add(claims...)
	})
}

func (a *fileAudit) hashPath(path string) uint64 { return xxhash.Sum64String(a.folders.Resolve(path)) }

func (a *fileAudit) listObjects(ctx context.Context) error {
	for _, folder := range a.folders.List() {
		if !a.needsListing || !destination.IsURL(folder) {
			continue
		}
		if err := remote.WalkFolder(ctx, folder, func(o remote.Object) error {
			return a.sorter.add(fileClaim{path: a.hashPath(o.URL), size: uint32(o.Size), flags: claimIsObject})
		}); err != nil {
			return err
		}
	}
	return nil
}

// rank orders the claims to a path by who may have written it last. Within a job, a claim without a row is that of a
// lost attempt, which has computed the same record as the one with the row.
func (a *fileAudit) rank(c fileClaim) int64 {
	if c.content == 0 {
		return -1
	}
	return 2*a.lists[c.list].submittedAt + int64(c.flags&claimIsHeld)
}

// findLastWriters returns the claim with the highest rank, and the highest with another content. They may be zero.
func (a *fileAudit) findLastWriters(claims []fileClaim) (writers [2]fileClaim) {
	for _, c := range claims {
		switch isOther := c.content != writers[0].content; {
		case a.rank(c) > a.rank(writers[0]):
			if isOther {
				writers[1] = writers[0]
			}
			writers[0] = c
		case isOther && a.rank(c) > a.rank(writers[1]):
			writers[1] = c
		}
	}
	return writers
}

// findReplacement returns a claim whose content may have taken the place of that of c.
func (a *fileAudit) findReplacement(c fileClaim, writers [2]fileClaim) (_ fileClaim, ok bool) {
	other := writers[0]
	if other.content == c.content {
		other = writers[1]
	}
	return other, other.content != 0 && a.rank(other) >= a.rank(c)
}

// fileVerdict is what a finished table learns from its lists.
type fileVerdict struct {
	// unneeded are lists that tell nothing about the rows of any part.
	unneeded []fileList
	// clash says that rows of the table have different contents for one path.
	clash error
}

// judgeTable takes the parts that the folder has in any form, or may get back. The held rows are those of the table.
func (a *fileAudit) judgeTable(ctx context.Context, hasPart map[uint64]bool) (v fileVerdict, _ error) {
	defer a.sorter.close()
	if err := a.collectClaims(ctx, func(rowfiles.File, *fileClaim) error { return nil }); err != nil {
		return v, err
	}
	hasReplaced := make([]bool, len(a.lists))
	var clashes []fileClaim // only the first
	clashCount := 0
	err := a.sorter.eachPath(func(claims []fileClaim) {
		writers := a.findLastWriters(claims)
		for _, c := range claims {
			if other, ok := a.findReplacement(c, writers); ok && hasPart[a.lists[c.list].part] {
				hasReplaced[other.list] = true
			}
		}
		if c, ok := findClash(claims); ok {
			clashCount++
			clashes = append(clashes, c)[:1]
		}
	})
	for i, list := range a.lists {
		if !hasPart[list.part] && !hasReplaced[i] {
			v.unneeded = append(v.unneeded, list)
		}
	}
	if clashCount > 0 {
		v.clash = a.describeClash(ctx, clashes[0], clashCount)
	}
	return v, err
}

// findClash returns one of two held claims that have different contents.
func findClash(claims []fileClaim) (first fileClaim, ok bool) {
	for _, c := range claims {
		switch {
		case !c.has(claimIsHeld), c.content == 0:
		case first.content == 0:
			first = c
		case c.content != first.content:
			return first, true
		}
	}
	return first, false
}

func (a *fileAudit) describeClash(ctx context.Context, c fileClaim, count int) error {
	what := "one file"
	files, _ := a.lists[c.list].read(ctx, a.to) // only for the name
	if i := slices.IndexFunc(files, func(f rowfiles.File) bool { return a.hashPath(f.Path) == c.path }); i >= 0 {
		what = files[i].Path
	}
	if count > 1 {
		what += fmt.Sprintf(", and so for %d more files", count-1)
	}
	return fmt.Errorf("two rows have different contents for %s: put a column that tells the rows apart into the names, such as {file}", what)
}

// listReusable returns the parts whose rows a job may take, the table's first. Their footers were read. Rows that lack
// their files are left out, and lostRows counts those that readers find.
func (l *listing) listReusable(ctx context.Context, o *Options) (files []*partFile, lostRows uint64, _ error) {
	files = slices.Concat(l.files, listReusableAside(l.aside))
	if o.FileFolders.IsEmpty() {
		return files, 0, nil
	}
	audit, err := newFileAudit(ctx, o, collectRowsByOrigin(files))
	if err != nil {
		return nil, 0, err
	}
	lost, err := audit.findLostRows(ctx)
	for i, f := range files {
		if f.rows == nil || lost[f.originalID()] == nil {
			continue
		}
		rest := *f
		rest.rows = f.rows.Clone()
		rest.rows.Subtract(lost[f.originalID()])
		files[i] = &rest
		if f.isPublished {
			lostRows += f.rows.Len() - rest.rows.Len()
		}
	}
	return files, lostRows, err
}
