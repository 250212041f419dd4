// SPDX-License-Identifier: Apache-2.0

package workdir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"

	"github.com/volley-batch/volley/worker/stage"
)

const (
	// stableSuffix ends the name of a job's folder of stable paths. They lie as deep as other working directories,
	// since a job may reach its project by "..".
	stableSuffix = ".stable"
	// claimSuffix ends the name of a link beside a stable path that is in use. It leads to the home of the directory.
	claimSuffix = "-home"
)

// stableLock guards the folders of stable paths, and the links in them.
var stableLock sync.Mutex

// StableName returns the name for the stable path of a task that continues no other. A variant above 0 gives another name.
func StableName(job string, index, variant uint64) string {
	name := job + "/" + strconv.FormatUint(index, 10)
	if variant > 0 {
		name += "." + strconv.FormatUint(variant, 10)
	}
	return name
}

// StablePath returns the path for a result of StableName, and the rank or 0. It is empty for any other name.
func StablePath(root, name string, rank uint64) string {
	job, task, _ := strings.Cut(name, "/")
	if _, err := strconv.ParseUint(job, 10, 64); err != nil || task == "" || len(task) > 64 || strings.Trim(task, "0123456789.") != "" {
		return ""
	}
	return fmt.Sprintf("%s/%s/%s.%d", root, job+stableSuffix, task, rank)
}

// moveToStablePath leaves a link at home. It returns fs.ErrExist if another task is at that path.
func moveToStablePath(home, stable string) error {
	stableLock.Lock()
	defer stableLock.Unlock()
	if err := mkdirAll(filepath.Dir(stable)); err != nil {
		return err
	}
	if err := makeRelativeLink(home, stable+claimSuffix); err != nil {
		return err
	}
	// The link of an earlier attempt, or what a process of that has written after its end.
	err := stage.RemoveAll(stable)
	if err == nil {
		err = keepingParent(home, func() error {
			if err := os.Rename(home, stable); err != nil {
				return err
			}
			if err := makeRelativeLink(stable, home); err != nil {
				return errors.Join(err, os.Rename(stable, home))
			}
			return nil
		})
	}
	if err != nil {
		_ = os.Remove(stable + claimSuffix)
	}
	return err
}

// moveHome undoes moveToStablePath. It leaves a link, since logs and results may have the stable path.
func moveHome(stable, home string) error {
	stableLock.Lock()
	defer stableLock.Unlock()
	err := keepingParent(home, func() error {
		if linkTarget(home) != "" {
			_ = os.Remove(home) // the rename says why not
		}
		if info, err := os.Lstat(stable); err != nil || !info.IsDir() {
			return nil //nolint:nilerr // the task has removed it, or a killed worker has moved it already
		}
		return os.Rename(stable, home)
	})
	if err != nil {
		return err
	}
	_ = os.Remove(stable + claimSuffix)
	_ = makeRelativeLink(home, stable) // only for convenience
	return nil
}

// keepingParent calls replace while no other slot can find the parent of path empty, and remove it.
func keepingParent(path string, replace func() error) error {
	placeholder := filepath.Join(filepath.Dir(path), ".moving")
	_ = mkdirAll(placeholder) // on a full disk, replace may still work
	defer os.Remove(placeholder)
	return replace()
}

func makeRelativeLink(target, link string) error {
	relative, err := filepath.Rel(filepath.Dir(link), target)
	if err != nil {
		return err
	}
	return os.Symlink(relative, link)
}

// linkTarget returns where a link of makeRelativeLink leads; empty: there is none.
func linkTarget(link string) string {
	target, err := os.Readlink(link)
	if err != nil {
		return ""
	}
	return filepath.Join(filepath.Dir(link), target)
}

// StablePathOf returns the stable path at which the directory of an attempt is now; empty: it is at home.
func StablePathOf(home string) string {
	if stable := linkTarget(home); stable != "" && linkTarget(stable+claimSuffix) == home {
		return stable
	}
	return ""
}

// IsUsedBySameTask reports whether another attempt of the task with that home is at a stable path.
func IsUsedBySameTask(stable, home string) bool {
	index, _, _ := strings.Cut(filepath.Base(home), ".")
	return strings.HasPrefix(linkTarget(stable+claimSuffix), filepath.Join(filepath.Dir(home), index)+".")
}

// MoveHome moves the directory of an attempt that has ended back from its stable path, if it is there.
func MoveHome(home string) error {
	if stable := StablePathOf(home); stable != "" {
		return moveHome(stable, home)
	}
	return nil
}

// FreeStablePaths moves home the directories that a killed process has left, except those that are still in use.
func FreeStablePaths(root string, inUse func(home string) bool) (err error) {
	folders, _ := os.ReadDir(root) // none: no task has run
	for _, folder := range folders {
		job, ok := strings.CutSuffix(folder.Name(), stableSuffix)
		if !ok {
			continue
		}
		for _, path := range stableEntries(root, job) {
			stable, isClaim := strings.CutSuffix(path, claimSuffix)
			if home := linkTarget(path); isClaim && home != "" && !inUse(home) {
				err = errors.Join(err, moveHome(stable, home))
			}
		}
		RemoveDeadLinks(root, job)
	}
	return err
}

// RemoveDeadLinks is RemoveDeadLink for the stable paths that are named after a job.
func RemoveDeadLinks(root, job string) {
	for _, path := range stableEntries(root, job) {
		if !strings.HasSuffix(path, claimSuffix) {
			RemoveDeadLink(path)
		}
	}
}

func stableEntries(root, job string) (paths []string) {
	dir := filepath.Join(root, job+stableSuffix)
	entries, _ := os.ReadDir(dir) // most jobs have none
	for _, entry := range entries {
		paths = append(paths, filepath.Join(dir, entry.Name()))
	}
	return paths
}

// RemoveDeadLink removes the link at a stable path if it leads to no files, and then its parent if that is empty.
func RemoveDeadLink(stable string) {
	stableLock.Lock()
	defer stableLock.Unlock()
	if _, err := os.Stat(stable); errors.Is(err, fs.ErrNotExist) {
		for _, path := range []string{stable, filepath.Dir(stable)} {
			_ = os.Remove(path)
		}
	}
}
