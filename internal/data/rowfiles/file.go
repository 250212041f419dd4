// SPDX-License-Identifier: Apache-2.0

package rowfiles

import (
	"bufio"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/cespare/xxhash/v2"

	"github.com/volley-batch/volley/internal/text"
)

const (
	// ArchiveSuffix makes the path of an archive from that of its part.
	ArchiveSuffix = ".files"
	// maxHeaderBytes bounds the line before a file.
	maxHeaderBytes = 64 << 10
	listVersion    = 1
)

// ErrDamaged is about a list or an attachment.
var ErrDamaged = errors.New("the list of a part's files is damaged, or is from a newer volley")

// File belongs to a row of a part.
type File struct {
	// Row is numbered as the task wrote it, and Path spelled as it is there.
	Row  uint64
	Path string
	Size int64 // in bytes
	// Hash is that of the content. 0: the file was not stored.
	Hash uint64
	// Content is nil in a list, and for a file that is stored already.
	Content *io.SectionReader
}

// ReadArchive reads the files of a part with so many rows. Their contents stay in the archive.
func ReadArchive(archive *io.SectionReader, rows uint64, folders Folders) (files []File, _ error) {
	in := bufio.NewReaderSize(io.NewSectionReader(archive, 0, archive.Size()), maxHeaderBytes)
	buffer := make([]byte, 32<<10)
	for offset := int64(0); offset < archive.Size(); {
		line, err := in.ReadSlice('\n')
		var header struct {
			Row  uint64
			Path string
			Size int64
		}
		if err == nil {
			err = json.Unmarshal(line, &header)
		}
		if err != nil {
			return nil, fmt.Errorf(`want a line like {"row": 0, "path": "thumbs/a.jpg", "size": 5120} at byte %d`, offset)
		}
		offset += int64(len(line))
		name := text.Clip(header.Path, 200)
		switch _, isInFolder := folders.Locate(header.Path); {
		case !isInFolder:
			return nil, fmt.Errorf("%q is not below a folder of results.files", name)
		case header.Row >= rows:
			return nil, fmt.Errorf("%q is for row %d, but the part has %d rows", name, header.Row, rows)
		case header.Size < 0 || header.Size > archive.Size()-offset:
			return nil, fmt.Errorf("%q does not have %d bytes", name, header.Size)
		}
		hash := xxhash.New()
		if _, err := io.CopyBuffer(hash, io.LimitReader(in, header.Size), buffer); err != nil {
			return nil, err
		}
		files = append(files, File{header.Row, header.Path, header.Size, max(hash.Sum64(), 1), io.NewSectionReader(archive, offset, header.Size)})
		offset += header.Size
	}
	return files, nil
}

// EncodeList leaves out the contents. A path costs only what it does not share with the one before.
func EncodeList(files []File) []byte {
	list := []byte{listVersion}
	last := ""
	for _, f := range files {
		shared := 0
		for shared < min(len(last), len(f.Path)) && last[shared] == f.Path[shared] {
			shared++
		}
		for _, number := range [...]uint64{f.Row, uint64(f.Size), uint64(shared), uint64(len(f.Path) - shared)} {
			list = binary.AppendUvarint(list, number)
		}
		list = append(binary.LittleEndian.AppendUint64(list, f.Hash), f.Path[shared:]...)
		last = f.Path
	}
	return list
}

// DecodeList is the inverse of EncodeList.
func DecodeList(list []byte) (files []File, _ error) {
	const (
		hashBytes = 8
		maxNumber = 1 << 48
	)
	if len(list) == 0 || list[0] != listVersion {
		return nil, ErrDamaged
	}
	last := ""
	for list = list[1:]; len(list) > 0; {
		var row, size, shared, rest uint64
		for _, number := range [...]*uint64{&row, &size, &shared, &rest} {
			value, n := binary.Uvarint(list)
			if n <= 0 || value > maxNumber {
				return nil, ErrDamaged
			}
			*number = value
			list = list[n:]
		}
		hasPath := shared <= uint64(len(last)) && hashBytes+rest <= uint64(len(list))
		if !hasPath || shared+rest > maxHeaderBytes {
			return nil, ErrDamaged
		}
		last = last[:shared] + string(list[hashBytes:hashBytes+rest])
		files = append(files, File{Row: row, Path: last, Size: int64(size), Hash: binary.LittleEndian.Uint64(list)})
		list = list[hashBytes+rest:]
	}
	return files, nil
}
