// SPDX-License-Identifier: Apache-2.0

package bundle

import (
	"cmp"
	"encoding/hex"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
)

// Lend lets the Lender of dir serve a bundle from the original files, so that this machine needs no second copy.
func Lend(dir string, x *Index) error {
	path := filepath.Join(dir, hex.EncodeToString(x.digest))
	if err := writeAndTrim(path, x.encoded); err != nil {
		return err
	}
	if info, err := os.Stat(path); err != nil || !isOwnFile(info) {
		return cmp.Or(err, errNotOwn)
	}
	return nil
}

var errNotOwn = errors.New("another user may have written the list of the lent files")

func isOwnFile(info fs.FileInfo) bool {
	return info.Mode().IsRegular() && info.Mode().Perm()&0o022 == 0 && int(info.Sys().(*syscall.Stat_t).Uid) == os.Geteuid()
}

// readOwnIndex follows no link, since the store of blobs has files of this user with the content of any other.
func readOwnIndex(path string) (*Index, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if info, err := f.Stat(); err != nil || !isOwnFile(info) {
		return nil, cmp.Or(err, errNotOwn)
	}
	encoded, err := io.ReadAll(f)
	if err != nil {
		return nil, err
	}
	return parseIndex(encoded)
}

// Lender reads the blobs of lent bundles. An index can have it read any file, so it takes only those that
// the user of this process has put into Dir.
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
	info, err := os.Lstat(filepath.Join(l.Dir, hex.EncodeToString(index)))
	return err == nil && isOwnFile(info)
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
		if x, err := readOwnIndex(path); err == nil && slices.Equal(x.digest, digest) {
			l.loaded = append(l.loaded, x)
			return x
		}
	}
	return nil
}
