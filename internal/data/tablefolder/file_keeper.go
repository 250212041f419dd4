// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"context"
	"io"
	"maps"
	"slices"
	"sync"

	"github.com/volley-batch/volley/internal/data/destination"
	"github.com/volley-batch/volley/internal/data/rowfiles"
	"github.com/volley-batch/volley/sharding"
)

// fileKeeper does for a Publisher what the files of rows need. It is safe for concurrent use.
type fileKeeper struct {
	options *Options
	// submittedAt is that of the lists that it writes.
	submittedAt int64
	checkTurn   func(context.Context) error

	mu sync.Mutex
	// earlier are the lists that the folder had when the first part came back from aside, by their parts.
	earlier map[uint64][]fileList
}

// copyLists gives a part that comes back from aside, and so gets another id, the lists of its origin.
func (k *fileKeeper) copyLists(ctx context.Context, f *partFile) error {
	lists, err := k.findEarlierLists(ctx, f.aside.origin)
	if err != nil {
		return err
	}
	for _, list := range lists {
		if err := destination.Write(ctx, fileList{f.id, list.submittedAt}.pathIn(k.options.To), destination.Options{}, func(w io.Writer) error {
			return copyContent(ctx, w, list.pathIn(k.options.To))
		}); err != nil {
			return err
		}
	}
	return nil
}

func (k *fileKeeper) findEarlierLists(ctx context.Context, part uint64) ([]fileList, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.earlier == nil {
		found, err := openListFolder(ctx, k.options.To)
		if err != nil {
			return nil, err
		}
		k.earlier = map[uint64][]fileList{}
		for _, list := range found.lists {
			k.earlier[list.part] = append(k.earlier[list.part], list)
		}
	}
	return k.earlier[part], nil
}

// unpack stores the files that a staged part has brought along, if any, and then calls restage with the part alone.
// It leaves out the files of rows that are not wanted, since their records may have newer ones.
func (k *fileKeeper) unpack(ctx context.Context, f *partFile, wanted *sharding.Set, restage func(part io.Reader) error) error {
	if destination.IsURL(f.path) { // workers reach that themselves
		return nil
	}
	content, err := destination.OpenFile(ctx, f.path)
	if err != nil {
		return err
	}
	defer content.Close()
	part, files, err := rowfiles.Detach(io.NewSectionReader(content, 0, content.Size))
	if err != nil || part.Size() == content.Size {
		return err
	}
	var toWrite []rowfiles.File
	for i, file := range files {
		switch _, isOfJob := k.options.FileFolders.Locate(file.Path); {
		case file.Content == nil:
		case isOfJob && wanted.ContainsRange(file.Row, 1):
			toWrite = append(toWrite, file)
		default:
			files[i].Hash = 0
		}
	}
	if err := k.checkTurn(ctx); err != nil {
		return err
	}
	if err := (fileList{f.id, k.submittedAt}).write(ctx, k.options.To, files); err != nil {
		return err
	}
	writer := rowfiles.Writer{Folders: k.options.FileFolders, IsSlotUser: k.options.IsSlotUser}
	if err := writer.WriteLocal(ctx, toWrite); err != nil {
		return err
	}
	return restage(part)
}

// finish removes the lists that are of no use any more, and fails if two rows of the finished table claim one path.
func (k *fileKeeper) finish(ctx context.Context, parts []*tablePart, l *listing) error {
	if k.options.FileFolders.IsEmpty() {
		return nil
	}
	aside, err := listAside(ctx, k.options.To)
	if err != nil {
		return err
	}
	inTable := rowSets{}
	mayReturn := slices.Concat(aside, l.manifest.Absent.asFiles(), l.manifest.listOriginals(slices.Concat(l.files, aside)))
	hasPart := map[uint64]bool{}
	for _, f := range mayReturn {
		hasPart[f.originalID()] = true
	}
	for _, t := range parts {
		hasPart[t.id] = hasPart[t.id] || len(t.files) > 0
		inTable[t.id] = &t.wanted
	}
	audit, err := newFileAudit(ctx, k.options, inTable)
	if err != nil {
		return err
	}
	verdict, err := audit.judgeTable(ctx, hasPart)
	if err != nil {
		return err
	}
	isRemoved := map[fileList]bool{}
	for _, list := range verdict.unneeded {
		if list.submittedAt <= k.submittedAt { // else its part may be on the way
			isRemoved[list] = true
		}
	}
	if err := inParallel(ctx, slices.Collect(maps.Keys(isRemoved)), func(list fileList) error {
		if err := k.checkTurn(ctx); err != nil {
			return err
		}
		return destination.Remove(ctx, list.pathIn(k.options.To))
	}); err != nil {
		return err
	}
	if err := audit.updateBundles(ctx, isRemoved, k.checkTurn); err != nil {
		return err
	}
	return verdict.clash
}
