// SPDX-License-Identifier: Apache-2.0

package outputfiles

import (
	"cmp"
	"os"
	"path"
	"path/filepath"
	"sync"
)

// Dir is the directory of one process. It is safe for concurrent use.
type Dir struct {
	// Top is the directory of the attempt, and Start the one below it in which the process starts; empty: Top itself.
	Top, Start string
	// Shared says that Top is the job's workdir instead. Nothing is removed there.
	Shared bool
	// User is called after the process has started.
	User func() User

	mu    sync.Mutex
	saved []string
}

// open opens the directory in which the process starts. The parents of an attempt's may be closed to its user.
func (d *Dir) open() (root *os.Root, err error) {
	if d.Shared {
		err = runAs(d.User(), func() error {
			root, err = os.OpenRoot(d.Top)
			return err
		})
		return root, err
	}
	top, err := os.OpenRoot(d.Top)
	if err != nil {
		return nil, err
	}
	defer top.Close() //nolint:errcheck // only read
	return top.OpenRoot(cmp.Or(d.Start, "."))
}

// Visit calls read with that directory, as its user, unless it cannot be opened.
func (d *Dir) Visit(read func(*os.Root)) {
	root, err := d.open()
	if err != nil {
		return
	}
	defer root.Close() //nolint:errcheck // only read
	_ = runAs(d.User(), func() error {
		read(root)
		return nil
	})
}

// startPaths returns the absolute path of that directory, also without links.
func (d *Dir) startPaths() []string {
	resolved, _ := filepath.EvalSymlinks(d.Top)
	return []string{path.Join(d.Top, d.Start), path.Join(cmp.Or(resolved, d.Top), d.Start)}
}

// MarkSaved notes files whose content is kept elsewhere.
func (d *Dir) MarkSaved(names ...string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.saved = append(d.saved, names...)
}

// RemoveSaved removes those files, except the job's inputs. With folders, it also removes the folders that become empty,
// and Top. What cannot be removed goes with the job.
func (d *Dir) RemoveSaved(isInput func(name string) bool, folders bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.Shared || len(d.saved) == 0 {
		return
	}
	top, err := os.OpenRoot(d.Top)
	if err != nil {
		return
	}
	defer top.Close() //nolint:errcheck // nothing was written through it
	for _, name := range d.saved {
		if isInput(name) {
			continue
		}
		name = path.Join(d.Start, name)
		for err = top.Remove(name); err == nil && folders; {
			if name = path.Dir(name); name == "." {
				_ = os.Remove(d.Top)
				break
			}
			err = top.Remove(name)
		}
	}
	d.saved = nil
}
