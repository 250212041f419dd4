// SPDX-License-Identifier: Apache-2.0

package imagestore

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/volley-batch/volley/internal/sys/atomicfile"
)

const (
	// maxSingleSyncs is the number of files and directories up to which each is synced by itself.
	maxSingleSyncs = 1000
	// parallelSyncs is how many are synced at once, so that they share the flushes of the disk.
	parallelSyncs = 16
)

// syncTree makes all files below dir durable. One syncfs costs far less than an fsync for each of 10,000
// files, and reports failed writes since Linux 5.8 (syncfs(2)). But it also waits for all else that was written
// to the file system, which for a small image can take far longer than the rest.
func syncTree(dir *os.File) error {
	paths := listSingleSyncs(dir.Name(), maxSingleSyncs, !isExt4WithoutJournal(dir))
	if paths == nil {
		return unix.Syncfs(int(dir.Fd()))
	}
	var syncs errgroup.Group
	syncs.SetLimit(parallelSyncs)
	for _, path := range paths {
		syncs.Go(func() error { return atomicfile.SyncPath(path) })
	}
	return syncs.Wait()
}

// listSingleSyncs returns the files and directories of a tree; nil: there are more than most, or syncing them
// would not do. A symbolic link cannot be synced: with journaled, it becomes durable with its directory.
func listSingleSyncs(top string, most int, journaled bool) (paths []string) {
	err := filepath.WalkDir(top, func(path string, d fs.DirEntry, err error) error {
		switch isLink := err == nil && d.Type() == fs.ModeSymlink; {
		case isLink && journaled:
			return nil
		case isLink, err != nil, len(paths) == most, len(path) >= maxPathBytes:
			return errors.ErrUnsupported
		}
		paths = append(paths, path)
		return nil
	})
	if err != nil {
		return nil
	}
	return paths
}

// isExt4WithoutJournal also reports true for ext2, and where sysfs does not say (Linux 6.18,
// fs/ext4/sysfs.c: journal_task_show).
func isExt4WithoutJournal(dir *os.File) bool {
	var disk unix.Statfs_t
	var st unix.Stat_t
	if unix.Fstatfs(int(dir.Fd()), &disk) != nil || unix.Fstat(int(dir.Fd()), &st) != nil {
		return true
	}
	if disk.Type != unix.EXT4_SUPER_MAGIC {
		return false
	}
	device, _ := os.Readlink(fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(st.Dev), unix.Minor(st.Dev)))
	task, err := os.ReadFile(filepath.Join("/sys/fs/ext4", filepath.Base(device), "journal_task"))
	return err != nil || strings.TrimSpace(string(task)) == "<none>"
}
