// SPDX-License-Identifier: Apache-2.0

package table

import (
	"errors"
	"io"
)

// Limits of a file.
const (
	MaxRecord  = 16 << 20 // bytes
	MaxColumns = 4096
)

// Options are what a user says about a file. Zero: detect.
type Options struct {
	Format              Format
	Delimiter, Encoding string
}

// Source is a file.
type Source struct {
	Name string
	Data io.ReaderAt
	Size int64
}

// Dialect is how a file is written.
type Dialect struct{ Format Format }

func ParseDialect(b []byte) (Dialect, error)                         { return Dialect{}, errors.ErrUnsupported }
func (d Dialect) Append(dst []byte) []byte                           { return dst }
func (d Dialect) Header() []byte                                     { return nil }
func (d Dialect) Columns() []string                                  { return nil }
func (d Dialect) Delimiter() byte                                    { return 0 }
func (d Dialect) Fields(dst []Field, record []byte) ([]Field, error) { return dst, nil }
func (d Dialect) AppendJSON(dst, record []byte) ([]byte, error)      { return dst, nil }

// Reader reads the records of a file.
type Reader struct{}

func Open(src Source, o Options) (*Reader, error)   { return nil, errors.ErrUnsupported }
func Reopen(src Source, d Dialect) (*Reader, error) { return nil, errors.ErrUnsupported }
func (r *Reader) Dialect() Dialect                  { return Dialect{} }
func (r *Reader) Columns() []string                 { return nil }
func (r *Reader) Next() ([]byte, error)             { return nil, io.EOF }
func (r *Reader) Line() int64                       { return 0 }
func (r *Reader) Mark() uint64                      { return 0 }
func (r *Reader) CanSeek() bool                     { return false }
func (r *Reader) Seek(mark uint64) error            { return nil }
func (r *Reader) Close() error                      { return nil }
