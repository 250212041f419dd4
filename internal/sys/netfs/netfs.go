// SPDX-License-Identifier: Apache-2.0

package netfs

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"golang.org/x/sync/errgroup"

	"github.com/volley-batch/volley/internal/sys/usage"
)

// types are as usage.FileSystem names them. GlusterFS and sshfs are fuse.
var types = []string{"nfs", "cifs", "smbfs", "lustre", "ceph", "fuse", "gpfs", "beegfs", "wekafs"}

// IsType reports whether a result of usage.FileSystem names a network file system.
func IsType(name string) bool { return slices.Contains(types, name) }

// Holds reports whether a path is on a network file system. There it costs a call to the server.
func Holds(path string) bool { return IsType(usage.FileSystem(path)) }

// Stat is os.Stat with the server's answer. It costs two calls to the server.
func Stat(path string) (fs.FileInfo, error) {
	refresh(filepath.Dir(path)) // the name may be that of another file now
	refresh(path)
	return os.Stat(path)
}

// parallelStats is how many calls StatAll has under way.
const parallelStats = 16

// StatAll is Stat for n files, at one call for each and one for each folder. It calls found, from several goroutines, for
// those that are on a network file system and can be reached. Of the files in one folder, only the first is tested for that.
// With a nil found, it only makes the caller's own stats fresh.
func StatAll(n int, pathOf func(i int) string, found func(i int, info fs.FileInfo)) {
	statAll(n, pathOf, found, Holds)
}

func statAll(n int, pathOf func(i int) string, found func(i int, info fs.FileInfo), holds func(path string) bool) {
	var calls errgroup.Group
	calls.SetLimit(parallelStats)
	isOnNetwork := map[string]bool{} // by folder
	for i := range n {
		path := pathOf(i)
		dir, _ := filepath.Split(path)
		if _, isKnown := isOnNetwork[dir]; !isKnown {
			isOnNetwork[dir] = holds(path) // not dir: a local folder may have links to such files
			if isOnNetwork[dir] {
				refresh(dir)
			}
		}
		if !isOnNetwork[dir] {
			continue
		}
		calls.Go(func() error {
			refresh(path)
			if found == nil {
				return nil
			}
			if info, err := os.Stat(path); err == nil {
				found(i, info)
			}
			return nil
		})
	}
	_ = calls.Wait() // they return nil
}

// Refresher renews the results of stat, one file after the other. On a local disk that costs one system call in all. The
// zero value is ready. It is not safe for concurrent use.
type Refresher struct {
	isOnNetwork map[uint64]bool // by device
	folders     map[string]bool // those that were refreshed
}

// Renew returns what the server knows of the regular file that info describes, or else info.
func (r *Refresher) Renew(path string, info fs.FileInfo) fs.FileInfo {
	st, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return info
	}
	if r.isOnNetwork == nil {
		r.isOnNetwork = map[uint64]bool{}
		r.folders = map[string]bool{}
	}
	device := uint64(st.Dev) //nolint:unconvert // the type differs between systems
	if _, isKnown := r.isOnNetwork[device]; !isKnown {
		r.isOnNetwork[device] = Holds(path)
	}
	if !r.isOnNetwork[device] {
		return info
	}
	if dir := filepath.Dir(path); !r.folders[dir] {
		r.folders[dir] = true
		refresh(dir)
	}
	refresh(path)
	if now, err := os.Stat(path); err == nil && now.Mode().IsRegular() {
		return now
	}
	return info
}
