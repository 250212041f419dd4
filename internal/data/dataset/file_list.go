// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"encoding/binary"

	"github.com/volley-batch/volley/internal/sys/plainfile"
	"github.com/volley-batch/volley/sharding"
)

// listRestart is the number of entries after which one is encoded whole again.
const listRestart = 16

// listedFile is a file or an object as it was when the data set was built.
type listedFile struct {
	// name is sharding.FoundFile.Name, or the key of an object.
	name    string
	size    int64
	modTime int64 // Unix nanoseconds
	etag    string
}

// isDeadLink reports whether this is a link that could not be followed. It is a record, which fails when it is read.
func (f listedFile) isDeadLink() bool { return f.size == 0 && f.modTime == sharding.DeadLinkTime }

func (f listedFile) version() plainfile.Version {
	return plainfile.Version{Size: f.size, ModTime: f.modTime}
}

// fileList holds files in their encoded form, about 20 bytes each, since there may be millions. An entry
// is: the length of the prefix that its name shares with the one before, the rest of the name, the size,
// the difference of the times, the ETag.
type fileList struct {
	data []byte
	n    int
	// restarts are the offsets in data of every listRestart-th entry.
	restarts []uint32
	last     listedFile // for add
}

func (l *fileList) add(f listedFile) {
	if l.n%listRestart == 0 {
		l.last = listedFile{}
		l.restarts = append(l.restarts, uint32(len(l.data)))
	}
	shared := 0
	for shared < min(len(f.name), len(l.last.name)) && f.name[shared] == l.last.name[shared] {
		shared++
	}
	b := appendText(binary.AppendUvarint(l.data, uint64(shared)), f.name[shared:])
	b = binary.AppendVarint(binary.AppendUvarint(b, uint64(f.size)), f.modTime-l.last.modTime)
	l.data, l.last = appendText(b, f.etag), f
	l.n++
}

// first returns a list of the first n entries.
func (l *fileList) first(n int) (head fileList) {
	for i, f := range l.eachFile {
		if i == n {
			break
		}
		head.add(f)
	}
	return head
}

// parse takes n entries from d.
func (l *fileList) parse(d *decoder, n int) {
	l.data, l.n = d.rest, n
	nameLen := uint64(0)
	for i := 0; i < n && !d.failed; i++ {
		if i%listRestart == 0 {
			nameLen = 0
			l.restarts = append(l.restarts, uint32(len(l.data)-len(d.rest)))
		}
		shared := d.upTo(nameLen)
		nameLen = shared + uint64(len(d.bytes()))
		d.upTo(1<<63 - 1)
		d.int()
		d.bytes()
	}
	l.data = l.data[:len(l.data)-len(d.rest)]
}

// at returns entry i, which must exist.
func (l *fileList) at(i int) listedFile {
	d := decoder{rest: l.data[l.restarts[i/listRestart]:]}
	var f listedFile
	var etag []byte
	name := make([]byte, 0, 256)
	for range i%listRestart + 1 {
		shared := d.uint()
		name = append(name[:shared], d.bytes()...)
		f.size = int64(d.uint())
		f.modTime += d.int()
		etag = d.bytes()
	}
	f.name, f.etag = string(name), string(etag)
	return f
}

// eachFile yields the entries in order.
func (l *fileList) eachFile(yield func(int, listedFile) bool) {
	var cursor fileCursor
	for i := range l.n {
		if !yield(i, cursor.at(l, i)) {
			return
		}
	}
}
