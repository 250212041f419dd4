// SPDX-License-Identifier: Apache-2.0

package tasklog

import (
	"bytes"
	"io"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// linesBuffer is the number of buffered bytes that triggers a write.
	linesBuffer = 64 << 10
	// maxHeldLine is how many bytes of an incomplete line are held back. Longer lines are written
	// in parts.
	maxHeldLine = 64 << 10
)

// Lines writes the output of one task after another as whole lines, each with the task's prefix.
// Both streams may go to the same terminal or file, so an incomplete line of one must not run into
// a line of the other.
type Lines struct {
	streams [2]lineStream
	// last is the index of the stream written last. Its buffer is flushed before the other stream
	// writes.
	last   int
	prefix string
}

// Prefix is the prefix of a task's output lines.
func Prefix(style render.Style, j *volleyv1.Job, index uint64) string {
	if j.GetFlowId() != "" {
		ref := client.ChildRef(j, index)
		ref.ID = render.Clean(j.GetName()[strings.LastIndexByte(j.GetName(), '.')+1:])
		return style.Dim(ref.String() + "| ")
	}
	if j.GetMultiNode() {
		return style.Dim(RankPrefix(index))
	}
	return style.Dim(strconv.FormatUint(index, 10) + "| ")
}

type lineStream struct {
	lines *Lines
	index int
	w     io.Writer
	buf   []byte
	held  []byte // the incomplete last line
	open  bool   // part of the last line has been written
}

func NewLines(out, errs io.Writer) *Lines {
	t := &Lines{}
	t.streams = [2]lineStream{{lines: t, index: 0, w: out}, {lines: t, index: 1, w: errs}}
	return t
}

func (t *Lines) Stdout() io.Writer { return &t.streams[0] }

func (t *Lines) Stderr() io.Writer { return &t.streams[1] }

// Begin sets the prefix for the next task's lines.
func (t *Lines) Begin(prefix string) { t.prefix = prefix }

// End terminates the task's incomplete lines.
func (t *Lines) End() error {
	for i := range t.streams {
		s := &t.streams[i]
		if len(s.held) == 0 && !s.open {
			continue
		}
		if err := s.activate(); err != nil {
			return err
		}
		s.writePrefixed(nil)
		s.endLine()
	}
	return nil
}

// Flush writes the buffered lines.
func (t *Lines) Flush() error { return t.streams[t.last].flush() }

// activate makes s the stream that is written to.
func (s *lineStream) activate() error {
	t := s.lines
	if t.last == s.index {
		return nil
	}
	other := &t.streams[t.last]
	if other.open {
		other.endLine()
	}
	t.last = s.index
	return other.flush()
}

func (s *lineStream) flush() error {
	if len(s.buf) == 0 {
		return nil
	}
	_, err := s.w.Write(s.buf)
	s.buf = s.buf[:0]
	return err
}

// writePrefixed appends the prefix, the held part of the line, and b to the buffer.
func (s *lineStream) writePrefixed(b []byte) {
	if !s.open {
		s.buf = append(s.buf, s.lines.prefix...)
	}
	s.buf = append(append(s.buf, s.held...), b...)
	s.held = s.held[:0]
}

func (s *lineStream) endLine() {
	s.buf = append(s.buf, '\n')
	s.open = false
}

func (s *lineStream) Write(b []byte) (int, error) {
	size := len(b)
	for len(b) > 0 {
		at := bytes.IndexByte(b, '\n') + 1
		if at == 0 && len(s.held)+len(b) < maxHeldLine {
			s.held = append(s.held, b...)
			break
		}
		if err := s.activate(); err != nil {
			return 0, err
		}
		if at == 0 {
			s.writePrefixed(b)
			s.open = true
			b = nil
		} else {
			s.writePrefixed(b[:at])
			s.open = false
			b = b[at:]
		}
		if len(s.buf) >= linesBuffer {
			if err := s.flush(); err != nil {
				return 0, err
			}
		}
	}
	return size, nil
}

func WriterFor(s volleyv1.LogStream, out, errs io.Writer) io.Writer {
	if s == volleyv1.LogStream_LOG_STREAM_STDERR {
		return errs
	}
	return out
}
