// SPDX-License-Identifier: Apache-2.0

package fetch

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"math/bits"
	"path"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/text/cases"
	"golang.org/x/text/unicode/norm"

	"github.com/volley-batch/volley/internal/dataset/remote"
)

const (
	// recordPadding has a zero for each digit of the highest record, so that paths sort as their records do.
	recordPadding = "000000000"

	// blockRecords is how many records share a directory at most: those of one block.
	blockRecords = 64
	// maxSharingSize is the bytes of the largest object that shares one. For larger ones a directory costs
	// little beside the download, and what a task has put beside them should go at once.
	maxSharingSize = 256 << 10
)

// nameKey is the secret from which the names of directories are derived.
type nameKey [32]byte

// layout says where the objects of a job lie. That follows from the key and the records alone, so it is the
// same for the next agent.
type layout struct {
	key    *nameKey
	dir    string // the job's
	job    uint64
	source *Source

	mu     sync.Mutex
	blocks [256]block // a cache, by the block's number modulo its length
}

// block says which of blockRecords records share directories.
type block struct {
	first uint64
	// starts has a bit for each record that is the first of a directory; 0: the block is not known.
	starts uint64
}

// location is where the object of a record lies.
type location struct {
	dir     string
	shared  bool   // other records lie in dir too
	folders string // those of the key, each after a slash
	name    string
}

func (l location) path() string { return l.dir + l.folders + "/" + l.name }

func (l *layout) pathOf(record uint64) string {
	return l.locate(record, l.source.Object(record).URL).path()
}

func (l *layout) locate(record uint64, url string) location {
	first, shared := l.firstOfDir(record)
	var buf [len(l.key) + 16]byte
	copy(buf[:], l.key[:])
	binary.LittleEndian.PutUint64(buf[len(l.key):], l.job)
	binary.LittleEndian.PutUint64(buf[len(l.key)+8:], first)
	sum := sha256.Sum256(buf[:])
	number := strconv.FormatUint(first, 10)
	return location{
		dir:    l.dir + "/" + recordPadding[min(len(number), len(recordPadding)):] + number + "-" + hex.EncodeToString(sum[:10]),
		shared: shared, folders: folderNames(url), name: fileName(url),
	}
}

// firstOfDir returns the first record in the directory of a record, and whether that has more than one.
func (l *layout) firstOfDir(record uint64) (first uint64, shared bool) {
	if !l.source.SharesDirs {
		return record, false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	offset := record % blockRecords
	b := &l.blocks[record/blockRecords%uint64(len(l.blocks))]
	if b.starts == 0 || b.first != record-offset {
		*b = l.readBlock(record - offset)
	}
	first = record - uint64(bits.LeadingZeros64(b.starts<<(blockRecords-1-offset)))
	return first, first != record || offset+1 < blockRecords && b.starts>>(offset+1)&1 == 0
}

func (l *layout) readBlock(first uint64) block {
	b := block{first: first}
	var before neighbour
	for i := range uint64(blockRecords) {
		next := newNeighbour(l.source.Object(first + i))
		if !before.sharesDirWith(next) {
			b.starts |= 1 << i
		}
		before = next
	}
	return b
}

// neighbour is what decides whether an object shares a directory. The zero value shares none.
type neighbour struct {
	prefix string // its URL up to the name
	name   string
	folded string // the name as a file system that ignores case and Unicode form sees it
}

func newNeighbour(o remote.Object) neighbour {
	if o.Size > maxSharingSize {
		return neighbour{}
	}
	prefix, _ := path.Split(o.URL)
	name := fileName(o.URL)
	return neighbour{prefix, name, cases.Fold().String(norm.NFD.String(name))}
}

// sharesDirWith reports whether the next record lies beside n. Names must ascend, so that no two in a directory
// are the same and paths sort as records do. They must have one extension, so that a program that turns a.jpg
// into a.png overwrites no input.
func (n neighbour) sharesDirWith(next neighbour) bool {
	return n.prefix != "" && n.prefix == next.prefix && n.name < next.name && n.folded < next.folded &&
		strings.EqualFold(path.Ext(n.name), path.Ext(next.name))
}
