// SPDX-License-Identifier: Apache-2.0

package fetch

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"path"
	"strconv"
	"strings"
)

const (
	// maxName is the bytes of a file name that file systems allow; a key may have 1024.
	maxName = 255
	// maxExtension is the bytes of the longest extension that a shortened name keeps.
	maxExtension = 32
)

// nameKey is the secret from which the names of directories are derived.
type nameKey [32]byte

// path is where the object of a record lies, below the directory of its job.
func (k *nameKey) path(dir string, job, record uint64, url string) string {
	var buf [len(k) + 16]byte
	copy(buf[:], k[:])
	binary.LittleEndian.PutUint64(buf[len(k):], job)
	binary.LittleEndian.PutUint64(buf[len(k)+8:], record)
	sum := sha256.Sum256(buf[:])
	return dir + "/" + strconv.FormatUint(record, 10) + "-" + hex.EncodeToString(sum[:10]) + "/" + fileName(url)
}

// fileName is the base name of an object, changed only where it could not be that of a file. Control
// characters are replaced too, since a list of files has one on each line.
func fileName(url string) string {
	name := strings.Map(func(r rune) rune {
		if r < ' ' {
			return '_'
		}
		return r
	}, url[strings.LastIndexByte(url, '/')+1:])
	if name == "" || name == "." || name == ".." {
		return "_" + name
	}
	if len(name) <= maxName {
		return name
	}
	ext := path.Ext(name)
	if len(ext) > maxExtension {
		ext = ""
	}
	return strings.ToValidUTF8(name[:maxName-len(ext)], "") + ext
}
