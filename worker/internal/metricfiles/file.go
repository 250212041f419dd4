// SPDX-License-Identifier: Apache-2.0

package metricfiles

import (
	"bytes"
	"crypto/sha256"
	"io"
	"io/fs"
	"os"
	"syscall"
)

const (
	// chunkBytes is how much of a file is decoded at a time, and so the limit of a line or an event.
	chunkBytes = 1 << 20
	// maxStateBytes is the limit of a trainer_state.json.
	maxStateBytes = 64 << 20
	// A text that has not had the job's metric is given up after maxDataBytes, or after maxOtherLogBytes if it has steps.
	maxDataBytes, maxOtherLogBytes = chunkBytes, 64 << 20
	// tailBytes is how much of a file's known content is compared, to tell appending from rewriting.
	tailBytes = 1024
)

// fingerprint recognises a file's content up to end, by the SHA-256 digest of the bytes from begin on.
type fingerprint struct {
	begin, end int64
	digest     []byte
}

func fingerprintOf(f io.ReaderAt, begin, end int64) fingerprint {
	begin = max(begin, 0)
	hash := sha256.New()
	_, _ = io.CopyN(hash, io.NewSectionReader(f, begin, end-begin), end-begin) // what cannot be read changes the digest
	return fingerprint{begin, end, hash.Sum(nil)}
}

func (p fingerprint) matches(f io.ReaderAt) bool {
	return p.end == 0 || bytes.Equal(p.digest, fingerprintOf(f, p.begin, p.end).digest)
}

// phase is how far the attempt is.
type phase int

const (
	running phase = iota
	interrupted
	succeeded
)

// file follows one metric file.
type file struct {
	*curves
	folder *Folder
	name   string // below the folder
	format format
	// isRestored says that it began in an earlier attempt, so that its rows are numbered from the start of the training.
	isRestored bool
	// foreign is what it held before the task, and decoded what the decoder has used.
	foreign, decoded fingerprint
	decoder          decoder
	info             fs.FileInfo // at the last read
	isCaughtUp       bool
	isRemoved        bool
}

// openRegular opens no pipe or device, whatever the task puts in a file's place.
func openRegular(root *os.Root, name string) (*os.File, fs.FileInfo, error) {
	f, err := root.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, nil, err
	}
	info, err := f.Stat()
	if err != nil || !info.Mode().IsRegular() {
		f.Close()
		return nil, nil, fs.ErrInvalid
	}
	return f, info, nil
}

func isUnchanged(before, now fs.FileInfo) bool {
	return before != nil && before.Size() == now.Size() && before.ModTime().Equal(now.ModTime())
}

// readNew decodes what is new, and reports whether values may have changed. While the attempt runs it reads one chunk,
// so that the values of other tasks are not delayed.
func (f *file) readNew(root *os.Root, at phase) bool {
	now, err := root.Lstat(f.name)
	f.isRemoved = err != nil
	if f.isRemoved || isUnchanged(f.info, now) && f.isCaughtUp && (at == running || f.decoded.end == now.Size() && f.foreign.end == 0) {
		return false
	}
	content, info, err := openRegular(root, f.name)
	if err != nil {
		return false
	}
	defer content.Close()
	f.info = info
	// A program that gives the same values again has written a file of the same size.
	isRepeated := at == succeeded && f.foreign.end == info.Size()
	if f.decoder == nil || f.format == trainerStateFormat || isRepeated || !f.decoded.matches(content) {
		if isRepeated || f.format == trainerStateFormat || !f.foreign.matches(content) {
			f.foreign = fingerprint{}
		}
		f.restart()
	}
	f.decodeChunk(content, at)
	for !f.isCaughtUp && (at != running || f.isMuted || f.decoded.end == 0) {
		f.decodeChunk(content, at)
	}
	return true
}

// readAgainKeeping makes the next readNew begin at the start, and keep the values at a step.
func (f *file) readAgainKeeping(step uint64) {
	f.keptSteps = []uint64{step}
	f.decoder = nil
	f.isCaughtUp = false
}

func (f *file) restart() {
	f.decoder, f.decoded = f.format.newDecoder(), fingerprint{}
	f.rewind()
}

func (f *file) decodeChunk(content io.ReaderAt, at phase) {
	begin, end, most := f.decoded.end, f.info.Size(), int64(chunkBytes)
	if f.format == trainerStateFormat {
		most = maxStateBytes
	}
	f.isCaughtUp, f.isMuted = true, begin < f.foreign.end // a table's header is in that part
	if f.isMuted {
		end = f.foreign.end
	}
	if begin >= end || f.isGivenUp() {
		return
	}
	data := make([]byte, min(end-begin, most))
	if _, err := content.ReadAt(data, begin); err != nil {
		return // it is being written anew
	}
	reachesEnd := begin+int64(len(data)) == end
	used := int64(f.decoder.decode(data, reachesEnd && (at == succeeded || f.isMuted), f.curves))
	if f.isMuted && reachesEnd {
		used, f.isDamaged = int64(len(data)), false
	}
	if used > 0 { // from what was decoded, since the file may have changed meanwhile
		f.decoded = fingerprintOf(bytes.NewReader(data), used-tailBytes, used)
		f.decoded.begin, f.decoded.end = f.decoded.begin+begin, f.decoded.end+begin
	}
	f.isCaughtUp = (reachesEnd || used == 0) && !f.isMuted && !f.needsRereading
	if f.needsRereading {
		f.restart()
	}
}

// isGivenUp spares the node the reading of large data.
func (f *file) isGivenUp() bool {
	switch read := f.decoded.end - f.foreign.end; f.format {
	case trainerStateFormat:
		return f.info.Size() > maxStateBytes
	case csvFormat, jsonLinesFormat:
		return !f.hasMain && (read > maxOtherLogBytes || read > maxDataBytes && !f.hasSteps)
	default:
		return false
	}
}
