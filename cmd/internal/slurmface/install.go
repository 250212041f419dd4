// SPDX-License-Identifier: Apache-2.0

package slurmface

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
)

// Installation puts links with the names of Slurm's commands into a folder.
type Installation struct {
	Folder string
	// Program is the absolute path of this program.
	Program string
	// SearchPath is the value of PATH.
	SearchPath string
	Names      []string
	// MayShadow allows links that hide a real Slurm.
	MayShadow bool
}

// ErrRefused is wrapped by the errors with which Install protects what is there.
var ErrRefused = errors.New("nothing is installed")

// Install changes nothing unless all links can be made. It may be repeated.
func (in Installation) Install() error {
	for _, name := range in.Names {
		path := filepath.Join(in.Folder, name)
		if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) && !in.isOwnLink(path) {
			return fmt.Errorf("%s is not a link to volley, so %w: choose another folder", path, ErrRefused)
		}
		if hidden := in.findShadowed(name); hidden != "" && !in.MayShadow {
			return fmt.Errorf("the links would hide %s, so %w: --force installs them all the same, and `volley slurm %s` needs no link", hidden, ErrRefused, name)
		}
	}
	if err := os.MkdirAll(in.Folder, 0o755); err != nil {
		return err
	}
	target := in.findStableProgram()
	for _, name := range in.Names {
		path := filepath.Join(in.Folder, name)
		if old, err := os.Readlink(path); err == nil && old == target {
			continue
		}
		if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if err := os.Symlink(target, path); err != nil {
			return err
		}
	}
	return nil
}

// IsOnPath reports whether a shell looks for commands in the folder.
func (in Installation) IsOnPath() bool { return in.findFolderInPath() >= 0 }

func (in Installation) findFolderInPath() int {
	folder, _ := filepath.Abs(in.Folder) // without a working directory it is found by identity alone
	return slices.IndexFunc(filepath.SplitList(in.SearchPath), func(dir string) bool {
		return filepath.Clean(dir) == folder || isSameFile(dir, in.Folder)
	})
}

// isOwnLink is also true for a link to another copy of volley, or to one that is gone.
func (in Installation) isOwnLink(path string) bool {
	target, err := os.Readlink(path)
	return err == nil && (filepath.Base(target) == "volley" || isSameFile(path, in.Program))
}

// findShadowed returns the command that a shell runs today, if it would run the link instead. A folder that is not
// on PATH counts as its first, since that is where it will be put.
func (in Installation) findShadowed(name string) string {
	for i, dir := range filepath.SplitList(in.SearchPath) {
		path, err := exec.LookPath(filepath.Join(dir, name))
		switch {
		case err != nil, !filepath.IsAbs(dir):
		case !in.isOwnLink(path) && i > in.findFolderInPath():
			return path
		case !in.isOwnLink(path), isSameFile(dir, in.Folder):
			return ""
		}
	}
	return ""
}

// findStableProgram prefers the path by which a shell finds volley, since a package manager keeps that when it moves
// the file. A link beside the program is relative, so that the folder can be moved.
func (in Installation) findStableProgram() string {
	for _, dir := range slices.Concat([]string{in.Folder}, filepath.SplitList(in.SearchPath)) {
		switch path := filepath.Join(dir, "volley"); {
		case !isSameFile(path, in.Program):
		case dir == in.Folder:
			return "volley"
		case filepath.IsAbs(path):
			return path
		}
	}
	return in.Program
}

func isSameFile(a, b string) bool {
	first, firstErr := os.Stat(a)
	second, secondErr := os.Stat(b)
	return firstErr == nil && secondErr == nil && os.SameFile(first, second)
}
