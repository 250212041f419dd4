// SPDX-License-Identifier: Apache-2.0

package environment

import (
	"context"
	"io/fs"
	"os"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sync/errgroup"
)

// maxWalkGoroutines bounds the folders that are read at once.
const maxWalkGoroutines = 8

// walker finds the entries below dir. It is used once.
type walker struct {
	dir          string
	withBytecode bool
	goroutines   int

	readers errgroup.Group
}

// treeNode is an entry with those in it, which belong to the goroutine that reads it.
type treeNode struct {
	entry
	children []treeNode
}

// findEntries returns the entries in the order of filepath.WalkDir.
func (w *walker) findEntries(ctx context.Context) ([]entry, error) {
	var top treeNode
	w.readers.SetLimit(w.goroutines)
	w.readers.Go(func() error { return w.readChildren(ctx, &top, "") })
	if err := w.readers.Wait(); err != nil {
		return nil, err
	}
	return appendEntries(nil, top.children), nil
}

// readChildren reads a folder, whose entries begin with prefix. It leaves subfolders to other goroutines if any are free.
func (w *walker) readChildren(ctx context.Context, folder *treeNode, prefix string) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	infos, err := readFolder(w.dir + "/" + prefix)
	if err != nil {
		return err
	}
	infos = slices.DeleteFunc(infos, w.isLeftOut)
	folder.children = make([]treeNode, len(infos))
	for i, info := range infos {
		child := &folder.children[i]
		child.entry = entry{prefix + info.Name(), info}
		if !info.IsDir() {
			continue
		}
		read := func() error { return w.readChildren(ctx, child, child.rel+"/") }
		isHandedOver := w.readers.TryGo(read)
		if isHandedOver {
			continue
		}
		if err := read(); err != nil {
			return err
		}
	}
	return nil
}

func (w *walker) isLeftOut(info fs.FileInfo) bool {
	isSpecial := info.Mode().Type()&^(fs.ModeDir|fs.ModeSymlink) != 0 // sockets and pipes are not copied
	return isSpecial || (info.Name() == "__pycache__" && !w.withBytecode)
}

func appendEntries(entries []entry, nodes []treeNode) []entry {
	for _, node := range nodes {
		entries = appendEntries(append(entries, node.entry), node.children)
	}
	return entries
}

// readFolder returns the entries sorted by name. Unlike os.ReadDir, it does not resolve the folder's path again for each.
func readFolder(dir string) ([]fs.FileInfo, error) {
	f, err := os.OpenFile(dir, os.O_RDONLY|syscall.O_DIRECTORY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close() // opened for reading
	infos, err := f.Readdir(0)
	slices.SortFunc(infos, func(a, b fs.FileInfo) int { return strings.Compare(a.Name(), b.Name()) })
	return infos, err
}
