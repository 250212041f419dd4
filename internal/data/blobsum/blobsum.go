// SPDX-License-Identifier: Apache-2.0

package blobsum

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"
)

const (
	// attribute has the digest and then the checksum, big-endian. The digest ties it to one blob.
	attribute = "user.volley.crc32"
	// bufferBytes fits into the processor's cache, where the checksum and the writer find what was read.
	bufferBytes = 256 << 10
)

var (
	// ErrMismatch says that a file does not have the content that was stored.
	ErrMismatch = errors.New("its content is damaged")
	// ErrNoFile says that a blob has no file that can be opened. Nothing was written.
	ErrNoFile = errors.New("the blob has no file of its own")
)

// New returns a hash that computes the checksum.
func New() hash.Hash32 { return crc32.NewIEEE() }

// Of returns the checksum of content.
func Of(content []byte) uint32 { return crc32.ChecksumIEEE(content) }

// Note attaches to a blob's file the checksum of the bytes that had this SHA-256, if the file system allows that.
func Note(f *os.File, digest []byte, sum uint32) {
	_ = unix.Fsetxattr(int(f.Fd()), attribute, binary.BigEndian.AppendUint32(bytes.Clone(digest), sum), 0) // else readers hash it
}

// Noted returns the checksum that this user has noted on the file of a blob.
func Noted(f *os.File, info fs.FileInfo, digest []byte) (sum uint32, ok bool) {
	note := make([]byte, sha256.Size+crc32.Size)
	n, err := unix.Fgetxattr(int(f.Fd()), attribute, note)
	isOfBlob := err == nil && n == len(note) && bytes.Equal(note[:sha256.Size], digest)
	isOwn := int(info.Sys().(*syscall.Stat_t).Uid) == os.Geteuid()
	return binary.BigEndian.Uint32(note[sha256.Size:]), isOfBlob && isOwn
}

// Copy writes the blob with a SHA-256 from a directory in which blobs have the hexadecimal digest as their name. It finds
// damage only at the end, so after any error the caller discards what was written.
func Copy(w io.Writer, dir string, digest []byte) error {
	f, err := os.OpenFile(filepath.Join(dir, hex.EncodeToString(digest)), os.O_RDONLY|syscall.O_NONBLOCK, 0) // a named pipe may be in its place
	if err != nil {
		return fmt.Errorf("%w: %w", ErrNoFile, err)
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	check := sha256.New()
	want := digest
	if sum, ok := Noted(f, info, digest); ok {
		check = New()
		want = binary.BigEndian.AppendUint32(nil, sum)
	}
	buffer := make([]byte, min(info.Size()+1, bufferBytes))
	if _, err := io.CopyBuffer(io.MultiWriter(check, w), io.LimitReader(f, info.Size()), buffer); err != nil {
		return err
	}
	if !bytes.Equal(check.Sum(nil), want) {
		return fmt.Errorf("%s: %w", f.Name(), ErrMismatch)
	}
	return nil
}
