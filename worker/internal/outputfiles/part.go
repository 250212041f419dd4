// SPDX-License-Identifier: Apache-2.0

package outputfiles

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/volley-batch/volley/internal/data/dataset/remote"
	"github.com/volley-batch/volley/internal/data/destination"
	"github.com/volley-batch/volley/internal/data/rowfiles"
	"github.com/volley-batch/volley/internal/data/rows"
	"github.com/volley-batch/volley/internal/data/tablefolder"
	"github.com/volley-batch/volley/internal/sys/atomicfile"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// readableByAll are the permissions without which the table's publisher, who may be another user, cannot read a part.
const readableByAll = 0o444

// Part is a Parquet file that a process has written for the table of its job.
type Part struct {
	*os.File
	// Size is in bytes.
	Size int64

	dir  *Dir
	name string

	// These are set if its rows have files, whose contents are in archive.
	archive    *Part
	files      []rowfiles.File
	fileWriter rowfiles.Writer
}

// OpenPart opens a regular file below the directory in which a process starts. The caller discards it.
func OpenPart(dir *Dir, name string) (*Part, error) {
	root, err := dir.open()
	if err != nil {
		return nil, err
	}
	defer root.Close() //nolint:errcheck // only read
	p := &Part{dir: dir, name: name}
	if err := runAs(dir.User(), func() (err error) {
		p.File, err = root.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0) // it may be a pipe
		return err
	}); err != nil {
		return nil, err
	}
	info, err := p.Stat()
	if err != nil || !info.Mode().IsRegular() {
		p.Discard()
		return nil, fmt.Errorf("%s is not a regular file", filepath.Base(name))
	}
	p.Size = info.Size()
	return p, nil
}

// Discard closes the file and removes it from the directory of its process.
func (p *Part) Discard() {
	if p.archive != nil {
		p.archive.Discard()
	}
	_ = p.Close()                                                // it was only read
	p.dir.Visit(func(root *os.Root) { _ = root.Remove(p.name) }) // else it goes with its folder
}

// ReadFiles reads the archive that the process may have written beside the part, which has so many rows.
func (p *Part) ReadFiles(folders rowfiles.Folders, rows uint64) (err error) {
	if folders.IsEmpty() {
		return nil
	}
	p.archive, err = OpenPart(p.dir, p.name+rowfiles.ArchiveSuffix)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	user := p.dir.User()
	p.fileWriter = rowfiles.Writer{Folders: folders, IsSlotUser: user.OfSlot, RunAs: func(f func() error) error { return runAs(user, f) }}
	p.files, err = rowfiles.ReadArchive(io.NewSectionReader(p.archive, 0, p.archive.Size), rows, folders)
	return err
}

// Stage stores the files of ReadFiles, and then makes the part durable where the table's publisher finds it: in the
// table's folder, or like an output if this node cannot write there. The receipt has Part and Digest.
func (p *Part) Stage(ctx context.Context, s *Saver, table *volleyv1.ResultTable, job uint64) (rows.Receipt, error) {
	receipt := rows.Receipt{Part: max(rand.Uint64(), 1)}
	to := tablefolder.StagedPath(table.GetTo(), job, receipt.Part)
	if destination.IsURL(to) {
		if err := s.CheckTo(); err != nil {
			return receipt, err
		}
		if err := p.announceFiles(remote.WithWaitForServer(ctx), table, job, receipt.Part); err != nil {
			return receipt, err
		}
		if err := p.storeObjects(ctx, s); err != nil {
			return receipt, err
		}
		p.storeDigest(ctx, table, receipt.Part)
		return receipt, p.copyTo(remote.WithWaitForServer(ctx), to)
	}
	err := runAs(p.dir.User(), func() error {
		if !tablefolder.HasMarker(ctx, table.GetTo(), table.GetFolderId()) {
			return fs.ErrNotExist
		}
		if len(p.files) > 0 && !p.fileWriter.Folders.AreVisible() {
			return fs.ErrNotExist
		}
		return p.announceFiles(ctx, table, job, receipt.Part)
	})
	if err != nil && !isOutOfReach(err) {
		return receipt, err
	}
	if err := p.storeObjects(ctx, s); err != nil {
		return receipt, err
	}
	if err == nil {
		err = p.stageInFolder(ctx, table, receipt.Part, to)
	}
	if isOutOfReach(err) {
		receipt.Digest, err = p.storeLikeOutput(ctx, s)
	}
	return receipt, err
}

// isOutOfReach reports whether an error only says that this node cannot write the user's folders.
func isOutOfReach(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EROFS)
}

func (p *Part) announceFiles(ctx context.Context, table *volleyv1.ResultTable, job, id uint64) error {
	if len(p.files) == 0 {
		return nil
	}
	return tablefolder.AnnounceFiles(ctx, table, job, id, p.files)
}

// storeObjects stores the files that belong in S3.
func (p *Part) storeObjects(ctx context.Context, s *Saver) error {
	if !slices.ContainsFunc(p.files, func(f rowfiles.File) bool { return destination.IsURL(f.Path) }) {
		return nil
	}
	if err := s.CheckTo(); err != nil {
		return err
	}
	return p.fileWriter.WriteObjects(remote.WithWaitForServer(ctx), p.files)
}

func (p *Part) stageInFolder(ctx context.Context, table *volleyv1.ResultTable, id uint64, to string) error {
	if err := p.fileWriter.WriteLocal(ctx, p.files); err != nil {
		return err
	}
	return runAs(p.dir.User(), func() error {
		p.storeDigest(ctx, table, id)
		return p.linkOrCopyTo(ctx, to)
	})
}

// storeLikeOutput gives the part to the coordinator, with its files inside.
func (p *Part) storeLikeOutput(ctx context.Context, s *Saver) (digest string, err error) {
	content := io.NewSectionReader(p.File, 0, p.Size)
	if len(p.files) > 0 {
		if content, err = rowfiles.Attach(content, p.files); err != nil {
			return "", err
		}
	}
	src := &source{OutputFile: &volleyv1.OutputFile{Name: p.name, Size: content.Size()}, content: content}
	err = s.storeGroup(ctx, []*source{src})
	return string(src.GetDigest()), err
}

// storeDigest spares the publisher reading the part, which it does after an error here.
func (p *Part) storeDigest(ctx context.Context, table *volleyv1.ResultTable, id uint64) {
	_ = tablefolder.StoreDigest(ctx, table.GetTo(), id, io.NewSectionReader(p, 0, p.Size))
}

// linkOrCopyTo writes no byte again if the table is on the file system of the task.
func (p *Part) linkOrCopyTo(ctx context.Context, to string) error {
	from := filepath.Join(p.dir.Top, p.dir.Start, p.name)
	info, err := os.Lstat(from)
	if err != nil || !info.Mode().IsRegular() || info.Mode()&readableByAll != readableByAll {
		return p.copyTo(ctx, to)
	}
	if err := os.Link(from, to); err != nil {
		return p.copyTo(ctx, to)
	}
	if err := p.Sync(); err != nil {
		return err
	}
	return atomicfile.SyncPath(filepath.Dir(to))
}

func (p *Part) copyTo(ctx context.Context, to string) error {
	return destination.Write(ctx, to, destination.Options{}, func(w io.Writer) error {
		_, err := io.Copy(w, newSourceReader(p, p.Size, func(int64) bool { return ctx.Err() != nil }))
		return err
	})
}
