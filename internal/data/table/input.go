// SPDX-License-Identifier: Apache-2.0

package table

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"golang.org/x/text/transform"
)

// bufferSize is in bytes: what is read at a time, and what detection sees.
const bufferSize = 64 << 10

var errTooLong = errors.New("a record is too long")

// input is a window on the text of a file, after decompression and decoding.
// Offsets count the bytes of that text.
type input struct {
	src         Source
	compression compression
	encoding    string

	r      io.Reader // nil before the first read
	closer io.Closer
	buf    []byte // what is read
	pos    int    // buf[pos:] is not consumed
	base   int64  // offset of buf[0]
	err    error  // why no more can be read; io.EOF at the end
}

// isSeekable says that offsets are those of the file.
func (in *input) isSeekable() bool { return in.compression == uncompressed && in.encoding == "" }

func (in *input) offset() int64  { return in.base + int64(in.pos) }
func (in *input) unread() []byte { return in.buf[in.pos:] }

// start begins to read at base, which is 0 unless the input is direct.
func (in *input) start() error {
	r, err := in.compression.open(io.NewSectionReader(in.src, in.base, in.src.Size-in.base))
	if err != nil {
		return err
	}
	in.r, in.closer = r, r
	e, err := lookupEncoding(in.encoding)
	if e != nil {
		in.r = transform.NewReader(r, newStrictDecoder(e))
	}
	return err
}

// fill makes unread longer. It returns io.EOF if there is no more, and errTooLong
// if that is longer than a record already.
func (in *input) fill() error {
	if in.r == nil && in.err == nil {
		in.err = in.start()
	}
	if in.err != nil {
		return in.failure()
	}
	rest := in.unread()
	const most = MaxRecord + bufferSize
	if len(rest) >= most {
		return errTooLong
	}
	if len(rest) >= cap(in.buf)/2 && cap(in.buf) < most {
		in.buf = make([]byte, 0, min(most, max(bufferSize, 4*cap(in.buf))))
	}
	in.buf = append(in.buf[:0], rest...)
	in.base, in.pos = in.offset(), 0
	for len(in.buf) < cap(in.buf) && in.err == nil {
		var n int
		n, in.err = in.r.Read(in.buf[len(in.buf):cap(in.buf)])
		in.buf = in.buf[:len(in.buf)+n]
	}
	if len(in.buf) > len(rest) {
		return nil
	}
	return in.failure()
}

func (in *input) failed() bool {
	return in.err != nil && in.err != io.EOF //nolint:errorlint // a wrapped EOF is a broken connection, not the end
}

func (in *input) failure() error {
	if !in.failed() {
		return io.EOF
	}
	e := &Error{Name: in.src.Name, Msg: in.err.Error()}
	if !errors.Is(in.err, io.EOF) {
		e.Err = in.err
	}
	switch {
	case in.compression == uncompressed:
	case errors.Is(in.err, io.ErrUnexpectedEOF):
		e.Msg, e.Hint = fmt.Sprintf("the %s data end too early", in.compression), "was the file copied whole?"
	default:
		e.Msg = fmt.Sprintf("decompress %s: %v", in.compression, in.err)
	}
	return e
}

// head returns the first bytes of an input that has not been read.
func (in *input) head() ([]byte, error) {
	if err := in.fill(); err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	return in.unread(), nil
}

// findLineEnd finds the end of the line that begins at unread()[from], and where the next
// one begins. CRs before a LF belong to the line end; with loneCR a CR is one by
// itself. The error is io.EOF if no line begins there.
func (in *input) findLineEnd(from int, loneCR bool) (end, next int, err error) {
	for searched := from; ; {
		rest := in.unread()
		var i int
		if loneCR {
			i = bytes.IndexAny(rest[searched:], "\r\n")
		} else {
			i = bytes.IndexByte(rest[searched:], '\n')
		}
		if i >= 0 {
			end, next = searched+i, searched+i+1
			if rest[end] == '\n' {
				break
			}
			if next < len(rest) {
				if rest[next] == '\n' {
					next++
				}
				break
			}
			searched = end // a LF may follow
		} else {
			searched = len(rest)
		}
		if err := in.fill(); err != nil {
			if end = len(rest); end == from || !errors.Is(err, io.EOF) {
				return 0, 0, err
			}
			next = end
			break
		}
	}
	for rest := in.unread(); end > from && rest[end-1] == '\r'; {
		end--
	}
	if end > MaxRecord {
		return 0, 0, errTooLong
	}
	return end, next, nil
}

// seek moves to an offset. It returns io.EOF if the text ends before.
func (in *input) seek(offset int64) error {
	if offset < in.base || in.failed() || in.isSeekable() && offset > in.base+int64(len(in.buf)) {
		in.close()
		in.buf, in.pos, in.base, in.err = in.buf[:0], 0, 0, nil
		if in.isSeekable() {
			if offset > in.src.Size {
				return io.EOF
			}
			in.base = offset
		}
	}
	for offset > in.base+int64(len(in.buf)) {
		in.pos = len(in.buf)
		if err := in.fill(); err != nil {
			return err
		}
	}
	in.pos = int(offset - in.base)
	return nil
}

// linesBefore counts the line ends before an offset, by reading the file again.
func (in *input) linesBefore(offset int64, loneCR bool) (int64, error) {
	again := input{src: in.src, compression: in.compression, encoding: in.encoding}
	defer again.close()
	var n int64
	for again.offset() < offset {
		if loneCR {
			_, next, err := again.findLineEnd(0, true)
			if err != nil {
				return 0, err
			}
			if again.pos += next; again.offset() <= offset {
				n++
			}
			continue
		}
		if err := again.fill(); err != nil {
			return 0, err
		}
		again.pos = int(min(int64(len(again.buf)), offset-again.base))
		n += int64(bytes.Count(again.buf[:again.pos], []byte{'\n'}))
	}
	return n, nil
}

func (in *input) close() {
	if in.closer != nil {
		in.closer.Close()
	}
	in.r, in.closer = nil, nil
}
