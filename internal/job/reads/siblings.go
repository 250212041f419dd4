// SPDX-License-Identifier: Apache-2.0

package reads

import (
	"errors"
	"fmt"
	"hash/crc32"
	"hash/fnv"
	"io"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/data/litter"
)

const (
	// maxEntries bounds the entries of a folder that are read.
	maxEntries = 10_000
	// maxStampedEntries bounds the entries that one EntryStamper looks at.
	maxStampedEntries = 100_000
)

// IsSiblingPattern reports whether a name is a result of [SiblingPattern] for a file with an extension.
func IsSiblingPattern(name string) bool { return strings.HasPrefix(path.Base(name), "*.") }

// ListSiblings returns the entries of one folder that match an absolute [SiblingPattern], and the PathUse.stamp of their
// names. The stamp is 0 if the folder is unreadable, empty or too large.
func ListSiblings(pattern string) (paths []string, stamp uint64) {
	names, ok := listNames(path.Dir(pattern))
	if !ok || len(names) == 0 {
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

// listNames returns the entries of a folder other than litter; false: it is unreadable or too large.
func listNames(dir string) ([]string, bool) {
	folder, err := os.Open(dir + "/") // the slash refuses a pipe
	if err != nil {
		return nil, false
	}
	defer folder.Close()
	names, err := folder.Readdirnames(maxEntries + 1)
	isRead := err == nil || errors.Is(err, io.EOF) // the latter for an empty folder
	if !isRead || len(names) > maxEntries {
		return nil, false
	}
	return slices.DeleteFunc(names, litter.Is), true
}

// EntryStamper computes PathUse.entries_stamp for the folders of one job. Its zero value is ready.
type EntryStamper struct{ seen int }

// Stamp covers what gives a folder a new time, except for litter: the names of its entries, and the sizes and times of
// its files, which show that one was replaced. It is 0 if the folder is unreadable, or if there are too many entries.
func (s *EntryStamper) Stamp(dir string) uint64 {
	if s.seen > maxStampedEntries {
		return 0
	}
	names, ok := listNames(dir)
	if !ok {
		s.seen += maxEntries
		return 0
	}
	s.seen += len(names)
	slices.Sort(names)
	sum := fnv.New64a()
	for _, name := range names {
		info, err := os.Lstat(path.Join(dir, name))
		switch {
		case err != nil:
			return 0
		case info.IsDir(): // its own time changes with litter too
			fmt.Fprintf(sum, "%q\n", name)
		default:
			fmt.Fprintf(sum, "%q %d %d\n", name, info.Size(), info.ModTime().UnixNano())
		}
	}
	return sum.Sum64() | 1<<63
}
