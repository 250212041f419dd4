// SPDX-License-Identifier: Apache-2.0

package outputfiles

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"
	"syscall"
	"unicode/utf8"

	"github.com/volley-batch/volley/internal/data/filelist"
	"github.com/volley-batch/volley/internal/job/outputpaths"
)

var errTooMany = fmt.Errorf("a result can have at most %d outputs, in a list of %d KiB: pack them into an archive", filelist.MaxFiles, filelist.MaxBytes>>10)

// finder collects the regular files that the outputs of one result name.
type finder struct {
	root        tree
	files       map[string]bool
	warn        func(string)
	skipMissing bool
}

func missingError(name string) error { return fmt.Errorf("the output %s is missing", name) }

func (f *finder) addName(name outputpaths.Name) error {
	if name.Glob != "" {
		return f.addMatches(".", strings.Split(name.Glob, "/"))
	}
	info, err := f.root.Stat(name.Path)
	switch {
	case errors.Is(err, fs.ErrNotExist) && f.skipMissing:
		return nil
	case errors.Is(err, fs.ErrNotExist):
		return missingError(name.Path)
	case err != nil:
		return fmt.Errorf("the output %s cannot be read: %w", name.Path, errors.Unwrap(err))
	case info.IsDir():
		return f.addFolder(name.Path)
	}
	return f.addFile(name.Path)
}

// addMatches adds what the elements of a glob match below dir. As in a shell, wildcards match no leading dot.
func (f *finder) addMatches(dir string, glob []string) error {
	if len(glob) == 0 {
		return f.addFound(dir)
	}
	element, rest := glob[0], glob[1:]
	if !strings.ContainsAny(element, `*?[\`) {
		return f.addMatches(path.Join(dir, element), rest)
	}
	crossesFolders := element == "**" && len(rest) > 0
	entries, err := f.readDir(dir)
	if err == nil && crossesFolders {
		err, rest = f.addMatches(dir, rest), glob
	}
	for _, e := range entries {
		matches, _ := path.Match(element, e.Name()) // outputpaths has checked it
		if err == nil && matches && (e.Name()[0] != '.' || element[0] == '.') && (e.IsDir() || len(rest) == 0 || !crossesFolders && f.isFolder(path.Join(dir, e.Name()))) {
			err = f.addMatches(path.Join(dir, e.Name()), rest)
		}
	}
	return err
}

func (f *finder) isFolder(name string) bool {
	info, err := f.root.Stat(name)
	return err == nil && info.IsDir()
}

func (f *finder) addFolder(dir string) error {
	entries, err := f.readDir(dir)
	for _, e := range entries {
		if err == nil {
			err = f.addFound(path.Join(dir, e.Name()))
		}
	}
	return err
}

// addFound adds a file or folder that was not named by itself, if it exists.
func (f *finder) addFound(name string) error {
	info, err := f.root.Lstat(name)
	if err != nil {
		return ignoreMissing(err)
	}
	if info.IsDir() {
		return f.addFolder(name)
	}
	if target, err := f.root.Stat(name); err == nil && target.Mode().IsRegular() {
		return f.addFile(name)
	}
	f.warn(fmt.Sprintf("%q is left out of the outputs: it is neither a file nor a link to one in the task's directory", name))
	return nil
}

func (f *finder) addFile(name string) error {
	if !utf8.ValidString(name) {
		return fmt.Errorf("the name of the output %q is not UTF-8", name)
	}
	f.files[name] = true
	if len(f.files) > filelist.MaxFiles {
		return errTooMany
	}
	return nil
}

func (f *finder) readDir(name string) ([]fs.DirEntry, error) {
	dir, err := f.root.Open(name, syscall.O_DIRECTORY)
	if err != nil {
		return nil, ignoreMissing(err)
	}
	defer dir.Close()
	return dir.ReadDir(-1)
}

func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return nil
	}
	return err
}
