// SPDX-License-Identifier: Apache-2.0

package workdir

import (
	"hash/maphash"
	"os"
	"sync"
)

// jobDir is the directory of a job with one task, while it holds nothing but the slot's spare directory.
// Renaming it gives both to the next such job. That is one rename for a job, as for a task of an array,
// where mkdir and rmdir would cost a fifth of a run of /bin/true.
type jobDir struct {
	file  *os.File // nil: there is none
	stamp dirStamp
}

// jobDirLocks keep a slot from renaming a job's directory while another slot puts a later attempt into it.
var (
	jobDirLocks [64]sync.Mutex
	jobDirSeed  = maphash.MakeSeed()
)

func jobDirLock(path string) *sync.Mutex {
	return &jobDirLocks[maphash.String(jobDirSeed, path)%uint64(len(jobDirLocks))]
}

// adopt remembers the directory at path, if it has one entry. The caller holds its lock.
func (d *jobDir) adopt(path string) {
	d.forget()
	f, err := os.Open(path)
	if err != nil {
		return
	}
	// The stamp first, so that it shows what is added after the listing.
	d.file, d.stamp = f, newDirStamp(f)
	if names, _ := f.Readdirnames(2); len(names) != 1 {
		d.forget()
	}
}

// rename renames the directory and reports whether it did: not if its entries have changed, or to exists.
func (d *jobDir) rename(from, to string) bool {
	if d.file == nil {
		return false
	}
	lock := jobDirLock(from)
	lock.Lock()
	defer lock.Unlock()
	if !d.stamp.unchanged(d.file) || renameNoReplace(from, to) != nil {
		return false
	}
	if d.stamp.renew(d.file) != nil {
		d.forget()
	}
	return true
}

func (d *jobDir) forget() {
	if d.file != nil {
		_ = d.file.Close() // only read
		d.file = nil
	}
}
