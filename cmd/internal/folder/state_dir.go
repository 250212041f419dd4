// SPDX-License-Identifier: Apache-2.0

package folder

import (
	"os"
	"path/filepath"

	"github.com/volley-batch/volley/client"
)

// stateDir is the directory that a session has opened. Its path may lead elsewhere later, after a rename or the switch
// of a link, and there the same ids are other jobs.
type stateDir struct {
	// named is the path that the user has given, and resolved the same without links.
	named, resolved string
	// opened stays open, so that no other directory can get its inode.
	opened *os.File
}

func openStateDir(path string) (*stateDir, error) {
	opened, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	resolved, _ := filepath.EvalSymlinks(path) // an empty path leads nowhere
	return &stateDir{named: path, resolved: resolved, opened: opened}, nil
}

func (d *stateDir) isAt(path string) bool {
	want, openedErr := d.opened.Stat()
	got, pathErr := os.Stat(path)
	return openedErr == nil && pathErr == nil && os.SameFile(want, got)
}

// findPath returns a path that still leads to the directory.
func (d *stateDir) findPath() (string, error) {
	for _, path := range []string{d.named, d.resolved} {
		if d.isAt(path) {
			return path, nil
		}
	}
	return "", d.movedError()
}

// hasMoved is false after the switch of a link.
func (d *stateDir) hasMoved() bool { return !d.isAt(d.resolved) }

func (d *stateDir) movedError() error {
	return &client.Error{Kind: client.Unreachable, Msg: d.named +
		" was moved or deleted while this command ran; if it was moved, `volley wait` in its new place continues the jobs"}
}

func (d *stateDir) close() { _ = d.opened.Close() }
