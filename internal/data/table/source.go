// SPDX-License-Identifier: Apache-2.0

package table

import (
	"errors"
	"io"
)

// Source is a file.
type Source struct {
	Name string // for errors and the format
	Data io.ReaderAt
	Size int64 // bytes
}

// ReadAt reads as from a file of s.Size bytes. Data that end earlier are an
// error and not the end of the file: they could end between two records.
func (s Source) ReadAt(p []byte, off int64) (int, error) {
	want := int(max(0, min(int64(len(p)), s.Size-off)))
	if want > 0 {
		if n, err := s.Data.ReadAt(p[:want], off); n < want {
			if err == nil || errors.Is(err, io.EOF) {
				err = errShrunk
			}
			return n, err
		}
	}
	if want < len(p) {
		return want, io.EOF
	}
	return want, nil
}

var errShrunk = errors.New("the file has become shorter")
