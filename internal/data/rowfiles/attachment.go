// SPDX-License-Identifier: Apache-2.0

package rowfiles

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"slices"

	"github.com/volley-batch/volley/internal/data/destination"
)

const (
	attachmentMark = "\x00volley:files\x00\x00\x01"
	// trailerBytes are the sizes of the part and of the list, and the mark.
	trailerBytes = int64(2*8 + len(attachmentMark))
)

// Attach returns a part with its files inside. Of those in S3, which must be stored by now, it has only the names.
func Attach(part *io.SectionReader, files []File) (*io.SectionReader, error) {
	footer, err := findFooter(part)
	if err != nil {
		return nil, err
	}
	var whole concatenation
	whole.add(part)
	for _, f := range files {
		if !destination.IsURL(f.Path) {
			whole.add(f.Content)
		}
	}
	list := EncodeList(files)
	trailer := binary.LittleEndian.AppendUint64(nil, uint64(part.Size()))
	trailer = binary.LittleEndian.AppendUint64(trailer, uint64(len(list)))
	end := slices.Concat(list, trailer, []byte(attachmentMark))
	whole.add(io.NewSectionReader(bytes.NewReader(end), 0, int64(len(end))))
	whole.add(io.NewSectionReader(part, footer, part.Size()-footer))
	return io.NewSectionReader(&whole, 0, whole.size), nil
}

// Detach is the inverse of Attach. For a plain part it returns that, and no files.
func Detach(whole *io.SectionReader) (part *io.SectionReader, files []File, _ error) {
	footer, err := findFooter(whole)
	if err != nil || footer < trailerBytes {
		return whole, nil, err
	}
	var trailer [trailerBytes]byte
	listEnd := footer - trailerBytes
	if _, err := whole.ReadAt(trailer[:], listEnd); err != nil || !bytes.HasSuffix(trailer[:], []byte(attachmentMark)) {
		return whole, nil, err
	}
	partSize := binary.LittleEndian.Uint64(trailer[:])
	listSize := binary.LittleEndian.Uint64(trailer[8:])
	if partSize > uint64(listEnd) || listSize > uint64(listEnd)-partSize {
		return nil, nil, ErrDamaged
	}
	list := make([]byte, listSize)
	listStart := listEnd - int64(listSize)
	if _, err := whole.ReadAt(list, listStart); err != nil {
		return nil, nil, err
	}
	if files, err = DecodeList(list); err != nil {
		return nil, nil, err
	}
	offset := int64(partSize)
	for i, f := range files {
		if destination.IsURL(f.Path) {
			continue
		}
		if f.Size > listStart-offset {
			return nil, nil, ErrDamaged
		}
		files[i].Content = io.NewSectionReader(whole, offset, f.Size)
		offset += f.Size
	}
	return io.NewSectionReader(whole, 0, int64(partSize)), files, nil
}

// findFooter returns the offset of the footer of a Parquet file.
func findFooter(file *io.SectionReader) (int64, error) {
	var end [8]byte // the size of the footer, and PAR1
	offset := file.Size() - int64(len(end))
	if offset >= 0 {
		if _, err := file.ReadAt(end[:], offset); err != nil {
			return 0, err
		}
	}
	offset -= int64(binary.LittleEndian.Uint32(end[:]))
	if offset < 0 {
		return 0, errors.New("the part is no Parquet file")
	}
	return offset, nil
}

// concatenation reads several pieces as one.
type concatenation struct {
	pieces []*io.SectionReader
	// ends has the offset behind each piece.
	ends []int64
	size int64
}

func (c *concatenation) add(piece *io.SectionReader) {
	if piece.Size() > 0 {
		c.size += piece.Size()
		c.pieces = append(c.pieces, piece)
		c.ends = append(c.ends, c.size)
	}
}

// ReadAt implements io.ReaderAt.
func (c *concatenation) ReadAt(p []byte, offset int64) (done int, _ error) {
	for i, _ := slices.BinarySearch(c.ends, offset+1); done < len(p); i++ {
		if i == len(c.pieces) {
			return done, io.EOF
		}
		left := c.ends[i] - offset - int64(done)
		want := int(min(left, int64(len(p)-done)))
		n, err := c.pieces[i].ReadAt(p[done:done+want], c.pieces[i].Size()-left)
		done += n
		if n < want {
			return done, err
		}
	}
	return done, nil
}
