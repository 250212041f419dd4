// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"hash"
	"io"
	"os"
	"path/filepath"

	"github.com/volley-batch/volley/internal/sys/plainfile"
)

// maxSmallFileBytes is the size up to which a file is read without a look at the context, and checked only afterwards.
// It also bounds the files that a worker reads for a program (smallFiles).
const maxSmallFileBytes = 1 << 20

// fileHasher identifies the submitter's local files by their content. It belongs to one goroutine.
type fileHasher struct {
	at    location
	names nameUse
	sum   hash.Hash
	buf   []byte
	// lastDir is that of the last small file. folder has it open from its second file on, and is else nil.
	lastDir string
	folder  *os.File
}

func newFileHasher(at location, names nameUse) *fileHasher {
	return &fileHasher{at: at, names: names, sum: sha256.New(), buf: make([]byte, 128<<10)}
}

// identify returns the statIdentity of a file that is unchanged, but cannot be opened.
func (h *fileHasher) identify(ctx context.Context, f listedFile) (uint64, error) {
	if ctx.Err() != nil {
		return 0, context.Cause(ctx)
	}
	identified := f
	if h.names == withoutNames {
		identified.name = ""
	}
	h.beginSum(identified.name)
	if f.size <= maxSmallFileBytes && h.addSmallFile(f) {
		return h.endSum(), nil
	}
	content, err := h.at.open(ctx, f)
	if err != nil {
		return statIdentity(h.at, identified), h.at.check(f)
	}
	defer content.Close() // opened for reading
	h.beginSum(identified.name)
	if _, err := io.CopyBuffer(h.sum, io.NewSectionReader(content, 0, f.size), h.buf); err != nil {
		return 0, fileError(f.name, err)
	}
	return h.endSum(), nil
}

// addSmallFile is plainfile.CopyVersion to the sum.
func (h *fileHasher) addSmallFile(f listedFile) bool {
	dir, name := filepath.Split(f.name)
	if dir != h.lastDir {
		h.close()
		h.lastDir = dir
	} else if h.folder == nil {
		h.folder, _ = plainfile.OpenFolder(filepath.Dir(h.at.path(f))) // the whole path does as well
	}
	if h.folder == nil {
		return plainfile.CopyVersion(h.sum, h.at.path(f), f.version(), h.buf)
	}
	return plainfile.CopyVersionIn(h.sum, h.folder, name, f.version(), h.buf)
}

// close leaves the hasher usable.
func (h *fileHasher) close() {
	if h.folder != nil {
		_ = h.folder.Close() // opened for reading
		h.folder = nil
	}
}

func (h *fileHasher) beginSum(name string) {
	h.sum.Reset()
	h.sum.Write(appendText(append(h.buf[:0], hashedFile), name))
}

func (h *fileHasher) endSum() uint64 { return binary.LittleEndian.Uint64(h.sum.Sum(h.buf[:0])) }
