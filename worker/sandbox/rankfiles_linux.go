// SPDX-License-Identifier: Apache-2.0

package sandbox

import (
	"errors"
	"os"
	"path/filepath"
)

// rankFiles are the /tmp and /dev/shm that ranks in images share. Each rank has a layout of its own, since
// its GPUs differ. These are made from copies of one mount namespace, because a file system in memory can be
// mounted again only from a namespace that has it.
type rankFiles struct {
	dir string // imageBuilder.planTemporary makes directories in it
	ns  *os.File
}

func newRankFiles(site *imageSite, sharedMemoryBytes int64) (_ *rankFiles, err error) {
	r := &rankFiles{}
	if r.dir, err = site.makeDir(); err != nil {
		return nil, err
	}
	err = onThread(func() (err error) {
		if err := enterNewMountNamespace(site.base); err != nil {
			return err
		}
		if err := mountMemory(r.shm(), memoryOptions(sharedMemoryBytes)); err != nil {
			return err
		}
		r.ns, err = os.Open("/proc/thread-self/ns/mnt")
		return err
	})
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(r.dir))
	}
	return r, nil
}

func (r *rankFiles) shm() string { return filepath.Join(r.dir, "shm") }

func (r *rankFiles) remove() error {
	_ = r.ns.Close() // a namespace holds no data
	return os.RemoveAll(r.dir)
}
