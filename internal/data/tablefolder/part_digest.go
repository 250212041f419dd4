// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"strconv"

	"github.com/cespare/xxhash/v2"

	"github.com/volley-batch/volley/internal/data/destination"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

const digestFolder = receiptFolder + "/digests"

var digestName = lazyregexp.New(`^(\d{20})-[0-9a-f]{16}\.xxh64$`)

// needsDigest reports whether a file of so many bytes has any that its checksum leaves out.
func needsDigest(size int64) bool { return size > checksumBytes }

// hashTail tells the versions of a part apart. Unlike the checksum, it stays the same when the part gets another id.
func hashTail(size int64, tail []byte) uint64 {
	hash := xxhash.NewWithSeed(uint64(size))
	_, _ = hash.Write(checksummedEnd(tail)) // never fails
	return hash.Sum64()
}

func digestPath(to string, part, tailHash uint64) string {
	return destination.Join(to, fmt.Sprintf("%s/%020d-%016x.xxh64", digestFolder, part, tailHash))
}

// digestPathOf takes a file whose footer was read. Setting it aside does not change the path.
func digestPathOf(to string, f *partFile) string {
	if f.aside != nil {
		return digestPath(to, f.aside.origin, f.tailHash)
	}
	return digestPath(to, f.id, f.tailHash)
}

// partHasher makes the digest of what is written to it. Every byte of a table passes here, so the hash is a fast one.
type partHasher struct {
	hash *xxhash.Digest
	size int64
	tail []byte
}

func newPartHasher() *partHasher { return &partHasher{hash: xxhash.New()} }

func (h *partHasher) Write(p []byte) (int, error) {
	h.size += int64(len(p))
	if len(h.tail) >= 2*checksumBytes {
		h.tail = append(h.tail[:0], checksummedEnd(h.tail)...)
	}
	h.tail = append(h.tail, checksummedEnd(p)...)
	return h.hash.Write(p)
}

func (h *partHasher) digest() []byte { return fmt.Appendf(nil, "%016x\n", h.hash.Sum64()) }

func (h *partHasher) store(ctx context.Context, to string, part uint64) error {
	if !needsDigest(h.size) {
		return nil
	}
	return writeDigest(ctx, digestPath(to, part, hashTail(h.size, h.tail)), h.digest())
}

// writeWithDigest stores the digest of a part before its file appears. For rows that are set aside, id is their origin.
func writeWithDigest(ctx context.Context, to, path string, id uint64, access fileAccess, write func(io.Writer) error, checkTurn func(context.Context) error) error {
	return destination.Write(ctx, path, destination.Options{}, func(w io.Writer) error {
		if err := access.giveTo(w); err != nil {
			return err
		}
		hasher := newPartHasher()
		if err := write(io.MultiWriter(w, hasher)); err != nil {
			return err
		}
		if err := hasher.store(ctx, to, id); err != nil {
			return err
		}
		return checkTurn(ctx)
	})
}

// writeDigest does not wait for the disk, since a part whose digest is lost is only kept longer.
func writeDigest(ctx context.Context, path string, digest []byte) error {
	return destination.Write(ctx, path, destination.Options{NoSync: true}, func(w io.Writer) error {
		_, err := w.Write(digest)
		return err
	})
}

// StoreDigest records the content of a part that a task stages. If it fails, the publisher reads the part instead.
func StoreDigest(ctx context.Context, to string, part uint64, content io.Reader) error {
	if !destination.IsURL(to) {
		// An older submit has not made the folder, and one of the task's user might be closed to the publisher.
		if _, err := os.Stat(destination.Join(to, digestFolder)); err != nil {
			return err
		}
	}
	hasher := newPartHasher()
	if _, err := io.Copy(hasher, content); err != nil {
		return err
	}
	return hasher.store(ctx, to, part)
}

// readDigest returns nothing if a file has no digest that this user may read.
func readDigest(ctx context.Context, to string, f *partFile) ([]byte, error) {
	digest, err := readFile(ctx, digestPathOf(to, f))
	if os.IsPermission(err) {
		return nil, nil
	}
	return digest, ignoreMissing(err)
}

// ensureDigest is for a file that is about to enter the table. One that was set aside may have been changed, so it
// keeps the digest that it had, or none.
func ensureDigest(ctx context.Context, to string, f *partFile) error {
	if !needsDigest(f.size) {
		return nil
	}
	switch digest, err := readDigest(ctx, to, f); {
	case err != nil:
		return err
	case f.aside != nil:
		return writeDigest(ctx, digestPath(to, f.id, f.tailHash), digest)
	case len(digest) > 0:
		return nil
	}
	hasher := newPartHasher()
	if err := copyContent(ctx, hasher, f.path); err != nil {
		return err
	}
	return hasher.store(ctx, to, f.id)
}

// matchesDigest reads all of a task's part. One that needs a digest and has none does not match.
func matchesDigest(ctx context.Context, to string, f *partFile) (bool, error) {
	if !needsDigest(f.size) {
		return f.hasSameChecksum(ctx)
	}
	digest, err := readDigest(ctx, to, f)
	if err != nil || len(digest) == 0 {
		return false, err
	}
	hasher := newPartHasher()
	err = copyContent(ctx, hasher, f.path)
	return bytes.Equal(hasher.digest(), digest), err
}

// listUnneededDigests returns the paths of the digests that are for none of some files, and for no part that a user may
// put back. The footers of files were read.
func listUnneededDigests(ctx context.Context, to string, files []*partFile, mayReturn map[uint64]bool) (paths []string, _ error) {
	needed := map[string]bool{}
	for _, f := range listFilesOf(files) {
		needed[digestPathOf(to, f)] = true
	}
	dir := destination.Join(to, digestFolder)
	entries, err := destination.List(ctx, dir)
	for _, e := range entries {
		match := digestName.FindStringSubmatch(e.Name)
		if match == nil {
			continue
		}
		part, _ := strconv.ParseUint(match[1], 10, 64)
		if path := destination.Join(dir, e.Name); !needed[path] && !mayReturn[part] {
			paths = append(paths, path)
		}
	}
	return paths, err
}
