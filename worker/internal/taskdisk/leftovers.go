// SPDX-License-Identifier: Apache-2.0

package taskdisk

import (
	"cmp"
	"io/fs"
	"os"
	"slices"
	"syscall"

	"github.com/volley-batch/volley/worker/diskspace"
)

// sparedBytes of the smallest files are not worth deleting for their size, and may tell why the task has failed.
const sparedBytes = 1 << 20

// Debt is how much a process that has filled the disk must give back. The zero value is nothing.
type Debt struct{ bytes, inodes int64 }

// debtAt asks for half of what was free before, and at least twice the reserve, so that the next task has real room.
func debtAt(free, before diskspace.Free, minBytes int64) Debt {
	d := Debt{bytes: max(0, max(before.Bytes/2, 2*minBytes)-free.Bytes)}
	if free.Inodes >= 0 {
		d.inodes = max(0, max(before.Inodes/2, 2*diskspace.MinInodes)-free.Inodes)
	}
	return d
}

type leftover struct {
	path  string
	bytes int64
}

// DeleteLargest deletes files that p has written in its directory dir, until the debt is paid. It spares the inodes
// in kept. It returns the path of the largest deleted file; empty: there is none.
func (d Debt) DeleteLargest(p *Process, dir *os.Root, kept map[uint64]bool) (largest string) {
	files, bytesLeft := listLeftovers(p, dir, kept)
	for _, f := range files {
		if d.inodes <= 0 && (d.bytes <= 0 || bytesLeft < sparedBytes) {
			break
		}
		bytesLeft -= f.bytes
		if err := dir.Remove(f.path); err == nil {
			largest = cmp.Or(largest, f.path)
			d.bytes -= f.bytes // not measured, since some file systems free blocks later
			d.inodes--
		}
	}
	return largest
}

// listLeftovers returns the largest first. It skips what cannot be read, and files that another name would keep alive.
func listLeftovers(p *Process, dir *os.Root, kept map[uint64]bool) (files []leftover, bytes int64) {
	_ = fs.WalkDir(dir.FS(), ".", func(path string, _ fs.DirEntry, _ error) error {
		info, stat := statWith(dir.Lstat, path)
		if isSoleNameOfFile(info, stat) && !kept[stat.Ino] && !p.isUnchangedInput(path, info) {
			files = append(files, leftover{path, stat.Blocks * 512})
			bytes += stat.Blocks * 512
		}
		return nil
	})
	slices.SortStableFunc(files, func(a, b leftover) int { return cmp.Compare(b.bytes, a.bytes) })
	return files, bytes
}

func isSoleNameOfFile(info fs.FileInfo, stat *syscall.Stat_t) bool {
	return stat != nil && info.Mode().IsRegular() && stat.Nlink == 1
}
