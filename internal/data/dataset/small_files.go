// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/volley-batch/volley/internal/sys/plainfile"
	"github.com/volley-batch/volley/sharding"
)

// parallelFileReads is how many files of one answer are read at a time, which hides the latency of a file server.
const parallelFileReads = 8

// smallFiles says whether a ReadServer reads the records of a map over files. A program in Python would spend more on
// the system calls and the JSON for a small file than on its content.
type smallFiles struct {
	once    sync.Once
	areRead bool
	// namePrefix is that of the schema.
	namePrefix string
}

// hasSmallFiles reports whether the records are local files with Map.typed, all of them small, whose contents are wanted.
func (s *Set) hasSmallFiles() bool {
	if s.IsRemote() || s.grows || !slices.Contains(s.fileColumns, bytesColumn) {
		return false
	}
	s.small.once.Do(func() {
		for _, f := range s.index.files.eachFile {
			if f.size > maxSmallFileBytes || !utf8.ValidString(f.name) {
				return
			}
		}
		s.small.areRead = utf8.ValidString(s.at.dir)
	})
	return s.small.areRead
}

func appendRunsOfFiles(dst []byte, runs []sharding.Run) []byte {
	for i, run := range runs {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = fmt.Appendf(dst, `{"record":%d,"count":%d}`, run.First, run.Count)
	}
	return dst
}

// fileBatch is an answer of a ReadServer with some files. It begins with their number n. Then come n+1 offsets for each of
// path, file, stem, bytes and error, and the values of those. All numbers are int32 in little endian, and count from the
// start of the answer. So each column is an array of Arrow. The error of a file that was read is empty.
type fileBatch struct {
	files []listedFile
	paths []string
	// answer has room for all offsets, of which so many are set.
	answer  []byte
	offsets int
}

const fileBatchColumns = 5

// appendFiles returns, in the memory of buf, the answer for the first of some records. They come in pairs of first and count.
func appendFiles(buf []byte, s *Set, records []uint64) ([]byte, error) {
	if len(records) == 0 || len(records)%2 != 0 {
		return nil, errors.New(`want "records" with pairs of first and count`)
	}
	var b fileBatch
	var cursor fileCursor
	size := int64(0)
	for pair := range slices.Chunk(records, 2) {
		run := sharding.Run{First: pair[0], Count: pair[1]}
		if run.First >= s.data.GetRecords() || run.Count > s.data.GetRecords()-run.First {
			return nil, fmt.Errorf("the data set has no %d files from %d on", run.Count, run.First)
		}
		for record := run.First; record < run.End() && size < maxReadBytes; record++ {
			f := cursor.at(&s.index.files, int(record))
			path := s.at.path(f)
			b.files = append(b.files, f)
			b.paths = append(b.paths, path)
			size += f.size + int64(3*len(path))
		}
	}
	headerSize := 4 * (1 + fileBatchColumns*(len(b.files)+1))
	b.answer = slices.Grow(buf[:0], headerSize+int(size))[:headerSize]
	binary.LittleEndian.PutUint32(b.answer, uint32(len(b.files)))
	b.addTexts(func(i int) string { return b.paths[i] })
	b.addTexts(func(i int) string { return addNamePrefix(s.small.namePrefix, b.files[i].name) })
	b.addTexts(func(i int) string { return stemOf(b.files[i].name) })
	failures := b.addContents(s.at)
	b.addTexts(func(i int) string { return failures[i] })
	return b.answer, nil
}

func addNamePrefix(prefix, name string) string {
	if prefix == "" || filepath.IsAbs(name) {
		return name
	}
	return filepath.Join(prefix, name)
}

// addOffset notes where the answer ends now.
func (b *fileBatch) addOffset() {
	b.offsets++
	binary.LittleEndian.PutUint32(b.answer[4*b.offsets:], uint32(len(b.answer)))
}

func (b *fileBatch) addTexts(textOf func(i int) string) {
	b.addOffset()
	for i := range b.files {
		b.answer = append(b.answer, textOf(i)...)
		b.addOffset()
	}
}

// addContents returns for each file why it cannot be read. Its content is then zeros.
func (b *fileBatch) addContents(at location) (failures []string) {
	start := len(b.answer)
	b.addOffset()
	for _, f := range b.files {
		b.answer = slices.Grow(b.answer, int(f.size))[:len(b.answer)+int(f.size)]
		b.addOffset()
	}
	reads := make([]fileRead, len(b.files))
	for i, f := range b.files {
		reads[i] = fileRead{file: f, path: b.paths[i], content: b.answer[start:][:f.size]}
		start += int(f.size)
	}
	var reading sync.WaitGroup
	for share := range slices.Chunk(reads, len(reads)/parallelFileReads+1) {
		reading.Go(func() { readFiles(at, share) })
	}
	reading.Wait()
	failures = make([]string, len(reads))
	for i, r := range reads {
		if r.err != nil {
			clear(r.content)
			failures[i] = strings.ToValidUTF8(r.err.Error(), "\uFFFD")
		}
	}
	return failures
}

// fileRead is a file with room for its content.
type fileRead struct {
	file    listedFile
	path    string
	content []byte
	isRead  bool
	err     error
}

// readFiles fills each content, or sets err. It checks the rights to a folder once for its plain files.
func readFiles(at location, reads []fileRead) {
	for rest := reads; len(rest) > 0; {
		dir, _ := filepath.Split(rest[0].path)
		count := 1
		for count < len(rest) && strings.HasPrefix(rest[count].path, dir) && !strings.Contains(rest[count].path[len(dir):], "/") {
			count++
		}
		if folder, err := at.rights.Open(func() (*os.File, error) { return plainfile.OpenFolder(dir) }); err == nil {
			at.rights.Try(func() {
				for i, r := range rest[:count] {
					rest[i].isRead = plainfile.ReadVersionIn(folder, r.path[len(dir):], r.file.version(), r.content)
				}
			})
			_ = folder.Close() // opened for reading
		}
		rest = rest[count:]
	}
	for i, r := range reads {
		if !r.isRead {
			reads[i].err = readWithReason(at, r)
		}
	}
}

// readWithReason is for links, and for files that cannot be read or are no longer as they were listed.
func readWithReason(at location, r fileRead) error {
	if err := at.checkPath(r.file, r.path); err != nil {
		return err
	}
	file, err := at.rights.Open(func() (*os.File, error) { return plainfile.Open(r.path) })
	if err == nil {
		defer file.Close() // opened for reading
		_, err = io.ReadFull(file, r.content)
	}
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		err = e.Err
	}
	if err != nil {
		return fmt.Errorf("cannot be read: %s", capitalize(err.Error()))
	}
	return nil
}

// capitalize spells the text of a system error as the C library does.
func capitalize(text string) string { return strings.ToUpper(text[:1]) + text[1:] }
