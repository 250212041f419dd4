// SPDX-License-Identifier: Apache-2.0

package bundle

import (
	"cmp"
	"encoding/hex"
	"os"
	"path/filepath"
	"slices"
	"sync"
)

// Lend lets the Lender of dir serve a bundle from the original files, so that this machine needs no second copy.
func Lend(dir string, x *Index) error {
	return writeAndTrim(filepath.Join(dir, hex.EncodeToString(x.digest)), x.encoded)
}

// Lender reads the blobs of lent bundles. Whoever can write to Dir can have it read any file, so it is only for a
// process of the user who lends.
type Lender struct {
	// Dir has the indexes. Empty: nothing is lent.
	Dir string

	mu     sync.Mutex
	loaded []*Index // only appended to
}

// Lends reports whether a bundle was lent. Its files may have changed since.
func (l *Lender) Lends(index []byte) bool {
	if l.Dir == "" {
		return false
	}
	info, err := os.Stat(filepath.Join(l.Dir, hex.EncodeToString(index)))
	return err == nil && !info.IsDir()
}

// ReadBlob returns nil for a blob that was not lent, and an error if its files have changed.
func (l *Lender) ReadBlob(digest []byte) (_ []byte, firstErr error) {
	for n := 0; ; n++ {
		x := l.loadIndex(n)
		if x == nil {
			return nil, firstErr
		}
		content, err := x.ReadBlob(x.Root, digest)
		if content != nil {
			return content, nil
		}
		firstErr = cmp.Or(firstErr, err)
	}
}

// loadIndex returns a loaded index, or after the last of them the newest other one; nil: there is none.
func (l *Lender) loadIndex(n int) *Index {
	l.mu.Lock()
	defer l.mu.Unlock()
	if n < len(l.loaded) {
		return l.loaded[n]
	}
	for _, path := range listNewestFirst(l.Dir) {
		digest, err := hex.DecodeString(filepath.Base(path))
		if err != nil || slices.ContainsFunc(l.loaded, func(x *Index) bool { return slices.Equal(x.digest, digest) }) {
			continue
		}
		if x, err := readIndexFile(path); err == nil && slices.Equal(x.digest, digest) {
			l.loaded = append(l.loaded, x)
			return x
		}
	}
	return nil
}
