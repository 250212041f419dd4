// SPDX-License-Identifier: Apache-2.0

package reads

import (
	"hash/crc32"
	"os"
	"path"
	"strings"
)

// maxSiblings bounds the entries of a folder that ListSiblings reads.
const maxSiblings = 10_000

// IsSiblingPattern reports whether a name is a result of [SiblingPattern] for a file with an extension.
func IsSiblingPattern(name string) bool { return strings.HasPrefix(path.Base(name), "*.") }

// ListSiblings returns the entries of one folder that match an absolute [SiblingPattern], and the PathUse.stamp of their
// names. The stamp is 0 if the folder is unreadable or too large.
func ListSiblings(pattern string) (paths []string, stamp uint64) {
	folder, err := os.Open(path.Dir(pattern) + "/") // the slash refuses a pipe
	if err != nil {
		return nil, 0
	}
	defer folder.Close()
	names, err := folder.Readdirnames(maxSiblings + 1)
	if err != nil || len(names) > maxSiblings {
		return nil, 0
	}
	var sum int64
	for _, name := range names {
		if path.Ext(name) == path.Ext(pattern) && name[0] != '.' {
			paths, sum = append(paths, path.Join(path.Dir(pattern), name)), sum+int64(crc32.ChecksumIEEE([]byte(name)))
		}
	}
	return paths, StampOf(int64(len(paths)), sum)
}
