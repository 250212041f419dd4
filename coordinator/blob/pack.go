// SPDX-License-Identifier: Apache-2.0

package blob

import (
	"bufio"
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"os"
	"slices"
	"sort"
	"time"

	"github.com/volley-batch/volley/internal/data/blobstream"
	"github.com/volley-batch/volley/internal/sys/plainfile"
)

// PackPrefix begins the names of pack files.
const PackPrefix = "pack-"

// A pack file has four parts. All numbers are little-endian.
//
//	blobs   a blobstream, from which the index can be made again
//	index   for each blob, in the order of digests: digest, then offset, size and CRC-32 of the content (4 bytes each)
//	times   for each blob, in the same order: when it was last stored or kept (8 bytes, Unix nanoseconds)
//	footer  the number of blobs (4 bytes), and the CRC-32 of the index (4 bytes)
//
// Only the times are ever overwritten.
const (
	entryBytes  = sha256.Size + 4 + 4 + 4
	timeBytes   = 8
	footerBytes = 4 + 4
)

// packedBlob is an entry of an index that is being made.
type packedBlob struct {
	digest       [sha256.Size]byte
	offset, size int64
	usedAt       time.Time
	sum          checksum
}

// pack is what this process knows of a pack file. Its blobs are numbered in the order of the index. The fields from
// times on belong to the mutex of the packSet.
type pack struct {
	path  string
	size  int64
	index []byte
	// isSalvaged means that the index of the file is damaged, and this one was made from the blobs.
	isSalvaged bool

	times []byte
	// The bytes of times from unsavedFrom to unsavedTo may differ from the file.
	unsavedFrom, unsavedTo int
	sums                   []checksum
	// dropped are the blobs that no longer exist, although the file still has them.
	dropped map[int]bool
}

// newPack sorts the blobs.
func newPack(path string, blobs []packedBlob) *pack {
	slices.SortFunc(blobs, func(a, b packedBlob) int { return bytes.Compare(a.digest[:], b.digest[:]) })
	p := &pack{path: path, index: make([]byte, 0, len(blobs)*entryBytes), dropped: map[int]bool{}}
	for _, b := range blobs {
		p.index = append(p.index, b.digest[:]...)
		p.index = binary.LittleEndian.AppendUint32(p.index, uint32(b.offset))
		p.index = binary.LittleEndian.AppendUint32(p.index, uint32(b.size))
		p.index = binary.LittleEndian.AppendUint32(p.index, b.sum.crc)
		p.times = binary.LittleEndian.AppendUint64(p.times, uint64(b.usedAt.UnixNano()))
		p.sums = append(p.sums, b.sum)
	}
	return p
}

// readPack reads the index of a pack file, or salvages it.
func readPack(path string) (*pack, error) {
	f, err := plainfile.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	p, err := readIndex(f, info.Size())
	if errors.Is(err, errBadPack) {
		return salvagePack(f, info)
	}
	if err != nil {
		return nil, err
	}
	// No time is much later than the last write of the file. A damaged one must not keep its blob for ever.
	latest := info.ModTime().Add(time.Minute)
	for n := range p.count() {
		if p.usedAt(n).After(latest) {
			p.setUsedAt(n, info.ModTime())
		}
	}
	return p, nil
}

var errBadPack = errors.New("the pack is damaged")

func readIndex(f *os.File, size int64) (*pack, error) {
	if size < footerBytes {
		return nil, errBadPack
	}
	var footer [footerBytes]byte
	if _, err := f.ReadAt(footer[:], size-footerBytes); err != nil {
		return nil, err
	}
	count := int64(binary.LittleEndian.Uint32(footer[:]))
	indexOffset := size - footerBytes - count*(entryBytes+timeBytes)
	if count == 0 || indexOffset < count*blobstream.HeaderBytes {
		return nil, errBadPack
	}
	both := make([]byte, count*(entryBytes+timeBytes))
	if _, err := f.ReadAt(both, indexOffset); err != nil {
		return nil, err
	}
	p := &pack{
		path: f.Name(), size: size, index: both[:count*entryBytes], times: both[count*entryBytes:],
		sums: make([]checksum, count), dropped: map[int]bool{},
	}
	if crc32.ChecksumIEEE(p.index) != binary.LittleEndian.Uint32(footer[4:]) {
		return nil, errBadPack
	}
	for n := range p.sums {
		p.sums[n] = checksum{crc: binary.LittleEndian.Uint32(p.index[(n+1)*entryBytes-crc32.Size:]), isKnown: true}
	}
	return p, nil
}

// salvagePack makes an index of the sound blobs before the first damaged header.
func salvagePack(f *os.File, info os.FileInfo) (*pack, error) {
	b := buffers.Get().(*buffer)
	defer buffers.Put(b)
	r := bufio.NewReader(f)
	var blobs []packedBlob
	var offset int64
	err := blobstream.Read(r, func(digest []byte, size int64) error {
		if size > blobstream.MaxPackedBytes {
			return errBadPack
		}
		if err := blobstream.ReadFull(r, b[:size]); err != nil {
			return err
		}
		offset += blobstream.HeaderBytes
		if hasDigest(b[:size], digest) {
			blobs = append(blobs, packedBlob{[sha256.Size]byte(digest), offset, size, info.ModTime(), checksumOf(b[:size])})
		}
		offset += size
		return nil
	})
	isDamage := errors.Is(err, errBadPack) || errors.Is(err, io.ErrUnexpectedEOF)
	if err != nil && !isDamage {
		return nil, err
	}
	p := newPack(f.Name(), blobs)
	p.size = info.Size()
	p.isSalvaged = true
	return p, nil
}

// tail returns what follows the blobs in the file.
func (p *pack) tail() []byte {
	tail := binary.LittleEndian.AppendUint32(slices.Concat(p.index, p.times), uint32(p.count()))
	return binary.LittleEndian.AppendUint32(tail, crc32.ChecksumIEEE(p.index))
}

func (p *pack) count() int { return len(p.index) / entryBytes }

func (p *pack) digest(n int) []byte { return p.index[n*entryBytes:][:sha256.Size:sha256.Size] }

// extent returns where the content of a blob is in the file.
func (p *pack) extent(n int) (offset, size int64) {
	numbers := p.index[n*entryBytes+sha256.Size:]
	return int64(binary.LittleEndian.Uint32(numbers)), int64(binary.LittleEndian.Uint32(numbers[4:]))
}

// find returns the number of a blob that was not dropped.
func (p *pack) find(digest []byte) (n int, ok bool) {
	n, ok = sort.Find(p.count(), func(n int) int { return bytes.Compare(digest, p.digest(n)) })
	return n, ok && !p.dropped[n]
}

// listBlobs returns the numbers of the blobs that were not dropped, in the order of the file.
func (p *pack) listBlobs() []int {
	var numbers []int
	for n := range p.count() {
		if !p.dropped[n] {
			numbers = append(numbers, n)
		}
	}
	slices.SortFunc(numbers, func(a, b int) int {
		offsetA, _ := p.extent(a)
		offsetB, _ := p.extent(b)
		return cmp.Compare(offsetA, offsetB)
	})
	return numbers
}

// readBlobs calls each with the content of blobs, unverified, and nil for one that was cut off. The content is valid
// until each returns.
func (p *pack) readBlobs(numbers []int, each func(n int, content []byte) error) error {
	f, err := plainfile.Open(p.path)
	if err != nil {
		return err
	}
	defer f.Close()
	b := buffers.Get().(*buffer)
	defer buffers.Put(b)
	for _, n := range numbers {
		offset, size := p.extent(n)
		content := b[:min(size, blobstream.MaxPackedBytes)]
		if _, err := f.ReadAt(content, offset); errors.Is(err, io.EOF) {
			content = nil
		} else if err != nil {
			return err
		}
		if err := each(n, content); err != nil {
			return err
		}
	}
	return nil
}

// findDamaged hashes blobs, and returns the numbers of those that do not match their digests.
func (p *pack) findDamaged(numbers []int) (damaged []int, err error) {
	err = p.readBlobs(numbers, func(n int, content []byte) error {
		if !hasDigest(content, p.digest(n)) {
			damaged = append(damaged, n)
		}
		return nil
	})
	return damaged, err
}

func (p *pack) usedAt(n int) time.Time {
	return time.Unix(0, int64(binary.LittleEndian.Uint64(p.times[n*timeBytes:])))
}

// setUsedAt changes a time in memory. saveTimes writes it.
func (p *pack) setUsedAt(n int, t time.Time) {
	at := n * timeBytes
	binary.LittleEndian.PutUint64(p.times[at:], uint64(t.UnixNano()))
	if p.unsavedTo == 0 || at < p.unsavedFrom {
		p.unsavedFrom = at
	}
	p.unsavedTo = max(p.unsavedTo, at+timeBytes)
}

// saveTimes writes the changed times with one call, and does not wait for the disk.
func (p *pack) saveTimes() error {
	from := p.unsavedFrom
	to := p.unsavedTo
	p.unsavedTo = 0
	if to == 0 || p.isSalvaged {
		return nil
	}
	f, err := os.OpenFile(p.path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(p.times[from:to], p.size-footerBytes-int64(len(p.times)-from))
	return errors.Join(err, f.Close())
}

// needsRewrite reports whether the file has something that should go.
func (p *pack) needsRewrite() bool { return p.isSalvaged || len(p.dropped) > 0 }

// PackReport is what CheckPack has found.
type PackReport struct {
	// Sound is the number of blobs that match their digests, and Bytes their size.
	Sound int
	Bytes int64
	// Damaged has the digests of the others.
	Damaged [][]byte
	// HasDamagedIndex means that only the sound blobs are known.
	HasDamagedIndex bool
}

// CheckPack hashes the blobs of a pack file. It changes nothing, so another process may be using the store.
func CheckPack(path string) (PackReport, error) {
	p, err := readPack(path)
	if err != nil {
		return PackReport{}, err
	}
	damaged, err := p.findDamaged(p.listBlobs())
	if err != nil {
		return PackReport{}, err
	}
	report := PackReport{HasDamagedIndex: p.isSalvaged}
	for _, n := range damaged {
		report.Damaged = append(report.Damaged, p.digest(n))
		p.dropped[n] = true
	}
	for _, n := range p.listBlobs() {
		_, size := p.extent(n)
		report.Sound++
		report.Bytes += size
	}
	return report, nil
}
