// SPDX-License-Identifier: Apache-2.0

package imagetest

import (
	"archive/tar"
	"bytes"
	"cmp"
	"crypto/sha256"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"testing"
	"time"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"

	"github.com/volley-batch/volley/internal/image/imagespec"
)

// ModTime is the time of entries that have none, in Unix seconds.
const ModTime = 1_700_000_000

// Entry is a member of a tar archive.
type Entry struct {
	Name    string
	Type    byte // as tar.Header.Typeflag
	Mode    int64
	Data    string
	Link    string
	ModTime int64 // in Unix seconds
}

// File is a regular file.
func File(name, data string) Entry {
	return Entry{Name: name, Type: tar.TypeReg, Mode: 0o644, Data: data}
}

// Dir is a directory.
func Dir(name string) Entry { return Entry{Name: name + "/", Type: tar.TypeDir, Mode: 0o755} }

// Symlink is a symbolic link.
func Symlink(name, target string) Entry {
	return Entry{Name: name, Type: tar.TypeSymlink, Mode: 0o777, Link: target}
}

// Hardlink is another name for an earlier entry.
func Hardlink(name, target string) Entry {
	return Entry{Name: name, Type: tar.TypeLink, Mode: 0o644, Link: target}
}

// Whiteout deletes a file or directory of lower layers.
func Whiteout(name string) Entry { return File(path.Join(path.Dir(name), ".wh."+path.Base(name)), "") }

// Opaque deletes what lower layers have in a directory.
func Opaque(dir string) Entry { return File(path.Join(dir, ".wh..wh..opq"), "") }

// WithMode returns the entry with another mode.
func (e Entry) WithMode(mode int64) Entry {
	e.Mode = mode
	return e
}

// Layer is a tar archive as it is stored.
type Layer []byte

// Tar returns a plain archive.
func Tar(entries ...Entry) Layer {
	var b bytes.Buffer
	size := 1024
	for _, e := range entries {
		size += 1024 + len(e.Data)
	}
	b.Grow(size)
	w := tar.NewWriter(&b)
	for _, e := range entries {
		check(w.WriteHeader(&tar.Header{
			Name: e.Name, Typeflag: e.Type, Mode: e.Mode, Linkname: e.Link, Size: int64(len(e.Data)),
			ModTime: time.Unix(cmp.Or(e.ModTime, ModTime), 0), Uid: 1234, Gid: 1234,
		}))
		must(io.WriteString(w, e.Data))
	}
	check(w.Close())
	return b.Bytes()
}

// Gzip returns the layer compressed.
func (l Layer) Gzip() Layer {
	var b bytes.Buffer
	w := must(gzip.NewWriterLevel(&b, gzip.BestSpeed))
	must(w.Write(l))
	check(w.Close())
	return b.Bytes()
}

// Zstd returns the layer compressed.
func (l Layer) Zstd() Layer {
	return must(zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1))).EncodeAll(l, nil)
}

// Digest returns the digest of the layer as it is stored.
func (l Layer) Digest() string {
	sum := sha256.Sum256(l)
	return imagespec.FormatDigest(sum[:])
}

// plain returns the layer without compression, and the ending of its media type.
func (l Layer) plain() (Layer, string) {
	switch {
	case bytes.HasPrefix(l, []byte("\x1f\x8b")):
		return must(io.ReadAll(must(gzip.NewReader(bytes.NewReader(l))))), "+gzip"
	case bytes.HasPrefix(l, []byte("\x28\xb5\x2f\xfd")):
		r := must(zstd.NewReader(nil, zstd.WithDecoderConcurrency(1)))
		defer r.Close()
		return must(r.DecodeAll(l, nil)), "+zstd"
	}
	return l, ""
}

// WriteDir writes files, directories and links below dir, and returns dir.
func WriteDir(tb testing.TB, dir string, entries ...Entry) string {
	tb.Helper()
	for _, e := range entries {
		to := filepath.Join(dir, e.Name)
		if err := os.MkdirAll(filepath.Dir(to), 0o755); err != nil {
			tb.Fatal(err)
		}
		var err error
		switch e.Type {
		case tar.TypeDir:
			err = os.MkdirAll(to, fs.FileMode(e.Mode).Perm())
		case tar.TypeSymlink:
			err = os.Symlink(e.Link, to)
		case tar.TypeLink:
			err = os.Link(filepath.Join(dir, e.Link), to)
		default:
			if err = os.WriteFile(to, []byte(e.Data), fs.FileMode(e.Mode).Perm()); err == nil {
				err = os.Chtimes(to, time.Time{}, time.Unix(cmp.Or(e.ModTime, ModTime), 0))
			}
		}
		if err != nil {
			tb.Fatal(err)
		}
	}
	return dir
}

// check is for work in memory, which fails only by a mistake in a test.
func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}
