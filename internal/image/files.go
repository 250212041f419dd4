// SPDX-License-Identifier: Apache-2.0

package image

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"strings"

	"github.com/volley-batch/volley/internal/image/imagespec"
)

// files are those of a directory or a tar archive. They are safe for concurrent use.
type files struct {
	// dir is set for a directory, archive and members for an archive.
	dir     *os.Root
	archive *os.File
	members map[string]member
	// names has the regular files and the directories.
	names []string
}

// member is a regular file in an archive, or a link if it has a target.
type member struct {
	offset, size int64
	target       string
}

// openFiles lists a directory or an archive. A compressed archive is first
// decompressed into a temporary file.
func openFiles(ctx context.Context, file string, isDir bool, c cache) (*files, error) {
	f := &files{}
	var err error
	if isDir {
		if f.dir, err = os.OpenRoot(file); err != nil {
			return nil, err
		}
		err = walk(ctx, file, kernelDirs, func(name string, info fs.FileInfo) error {
			if info.IsDir() || info.Mode().IsRegular() {
				f.names = append(f.names, name)
			}
			return nil
		})
	} else {
		if f.archive, err = openPlain(ctx, file, c); err != nil {
			return nil, err
		}
		err = f.index(ctx)
	}
	if err != nil {
		_ = f.close() // only read
		return nil, err
	}
	return f, nil
}

func openPlain(ctx context.Context, file string, c cache) (*os.File, error) {
	f, err := os.Open(file)
	if err != nil {
		return nil, err
	}
	head := make([]byte, 64)
	n, _ := f.ReadAt(head, 0) // a failure comes again with the next read
	format := formatOf(head[:n])
	if format == "" {
		return f, nil
	}
	defer f.Close()
	switch format {
	case "sif":
		return nil, fmt.Errorf("an image of Apptainer (SIF) must be unpacked: run `apptainer build --sandbox rootfs %s`, and use ./rootfs as the image", file)
	case "squashfs":
		return nil, fmt.Errorf("a squashfs file must be unpacked: run `unsquashfs -d rootfs %s`, and use ./rootfs as the image", file)
	case "xz", "bzip2":
		return nil, fmt.Errorf("only gzip and zstd are read: run `%s -d %s` first", format, file)
	}
	content, err := Decompress(contextReader{ctx, f})
	if err != nil {
		return nil, err
	}
	defer content.Close()
	plain, err := c.tempFile()
	if err != nil {
		return nil, err
	}
	if _, err = io.Copy(plain, content); err == nil {
		_, err = plain.Seek(0, io.SeekStart)
	}
	if err != nil {
		plain.Close()
		return nil, fmt.Errorf("decompress it: %w", err)
	}
	return plain, nil
}

func cleanName(name string) string { return path.Join("/", name)[1:] }

// index reads the headers of the archive, and skips the contents.
func (f *files) index(ctx context.Context) error {
	f.members = map[string]member{}
	archive := tar.NewReader(f.archive)
	for first := true; ctx.Err() == nil; first = false {
		h, err := archive.Next()
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case first && (errors.Is(err, tar.ErrHeader) || errors.Is(err, io.ErrUnexpectedEOF)):
			return errors.New("it is no tar archive: make one with `docker save` or `podman save`")
		case errors.Is(err, io.ErrUnexpectedEOF):
			return errors.New("the archive is cut off")
		case err != nil:
			return err
		}
		switch name := cleanName(h.Name); h.Typeflag {
		case tar.TypeDir:
			f.names = append(f.names, name)
		case tar.TypeReg:
			offset, err := f.archive.Seek(0, io.SeekCurrent)
			if err != nil {
				return err
			}
			f.names, f.members[name] = append(f.names, name), member{offset: offset, size: h.Size}
		case tar.TypeLink:
			f.members[name] = member{target: cleanName(h.Linkname)}
		case tar.TypeSymlink:
			f.members[name] = member{target: cleanName(path.Join(path.Dir(name), h.Linkname))}
		}
	}
	return context.Cause(ctx)
}

// open opens a regular file, also behind links that stay inside.
func (f *files) open(name string) (io.ReadCloser, error) {
	name = cleanName(name)
	missing := &notFoundError{fmt.Sprintf("the file %.200q is missing", name)}
	if f.dir != nil {
		info, err := f.dir.Stat(name)
		if errors.Is(err, fs.ErrNotExist) || err == nil && !info.Mode().IsRegular() {
			return nil, missing
		}
		return f.dir.Open(name)
	}
	for range 10 {
		m, ok := f.members[name]
		if ok && m.target == "" {
			return io.NopCloser(io.NewSectionReader(f.archive, m.offset, m.size)), nil
		}
		name = m.target
	}
	return nil, missing
}

func (f *files) has(name string) bool {
	r, err := f.open(name)
	return err == nil && r.Close() == nil
}

func (f *files) read(name string) ([]byte, error) {
	r, err := f.open(name)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	return readDocument(r)
}

// blobName is the file of a blob in an OCI layout, or in what skopeo's dir: and
// `podman save --format docker-dir` write.
func (f *files) blobName(digest string) string {
	if _, err := imagespec.ParseDigest(digest); err == nil && f.has(digest[len("sha256:"):]) {
		return digest[len("sha256:"):]
	}
	return "blobs/" + strings.Replace(digest, ":", "/", 1)
}

func (f *files) readManifest(_ context.Context, digest string) ([]byte, error) {
	return f.read(f.blobName(digest))
}

func (f *files) readConfig(_ context.Context, digest string) ([]byte, error) {
	return f.read(f.blobName(digest))
}

func (f *files) hasLayer(digest string) bool { return f.has(f.blobName(digest)) }

func (f *files) close() error {
	if f.dir != nil {
		return f.dir.Close()
	}
	return f.archive.Close()
}
