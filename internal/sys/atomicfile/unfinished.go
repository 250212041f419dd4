// SPDX-License-Identifier: Apache-2.0

package atomicfile

import (
	"os"
	"sync"
)

// unfinished has as keys the paths of this process's open Files and scratch directories.
var unfinished sync.Map

// MakeScratchDir is os.MkdirTemp for a directory that RemoveUnfinished removes too. Call remove in any case.
func MakeScratchDir(pattern string) (dir string, remove func(), err error) {
	dir, err = os.MkdirTemp("", pattern)
	if err != nil {
		return "", func() {}, err
	}
	unfinished.Store(dir, nil)
	return dir, func() {
		_ = os.RemoveAll(dir)
		unfinished.Delete(dir)
	}, nil
}

// RemoveUnfinished removes all Files that are not committed, and all scratch directories. It is for a process that
// is about to exit without running its deferred calls.
func RemoveUnfinished() {
	for key := range unfinished.Range {
		if path, ok := key.(string); ok {
			_ = os.RemoveAll(path)
		}
	}
}
