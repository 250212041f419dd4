// SPDX-License-Identifier: Apache-2.0

package stage

import (
	"archive/tar"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"
)

// unpackArchive unpacks a tar archive into dir, which exists and is empty. Files become read-only for all
// users and keep their times, which Python compares with its compiled files. Directories stay writable
// for the worker's user, who could not remove them otherwise.
func unpackArchive(dir string, archive io.Reader) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close() //nolint:errcheck // files are closed by themselves
	at := dirOpener{top: root}
	defer at.closeSub()
	r := tar.NewReader(archive)
	for {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return err
		}
		name := filepath.Clean(filepath.FromSlash(h.Name))
		if name == "." {
			continue
		}
		if !filepath.IsLocal(name) {
			return fmt.Errorf("archive: %q leads out of it", h.Name)
		}
		if err := unpackOne(&at, name, h, r); err != nil {
			return fmt.Errorf("archive: %s: %w", h.Name, withoutPath(err))
		}
	}
	// Bytes after the end of the archive are part of the digest.
	_, err = io.Copy(io.Discard, archive)
	return err
}

func unpackOne(at *dirOpener, path string, h *tar.Header, content io.Reader) error {
	root, name, err := at.dirOf(path)
	if errors.Is(err, fs.ErrNotExist) { // not every archive names its directories
		if err = at.top.MkdirAll(filepath.Dir(path), 0o755); err == nil {
			root, name, err = at.dirOf(path)
		}
	}
	if err != nil {
		return err
	}
	switch h.Typeflag {
	case tar.TypeDir:
		if err = root.Mkdir(name, 0o755); errors.Is(err, fs.ErrExist) {
			return nil
		}
		return errors.Join(err, root.Chmod(name, 0o755))
	case tar.TypeSymlink:
		return root.Symlink(h.Linkname, name) // it may point anywhere, for example to the machine's Python
	case tar.TypeLink:
		return at.top.Link(filepath.FromSlash(h.Linkname), path)
	case tar.TypeReg:
	default:
		return fmt.Errorf("files of type %q are not for archives", h.Typeflag)
	}
	f, err := root.OpenFile(name, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(f, content)
	if err == nil {
		err = f.Chmod(readOnlyMode(h.FileInfo().Mode()))
	}
	if err = errors.Join(err, closeWrittenFile(root, name, f, h.FileInfo().Mode())); err != nil {
		return err
	}
	return root.Chtimes(name, time.Now(), h.ModTime)
}

// readOnlyMode is the mode of a file that all tasks read and none writes.
func readOnlyMode(mode fs.FileMode) fs.FileMode {
	if mode&0o111 != 0 {
		return 0o555
	}
	return 0o444
}
