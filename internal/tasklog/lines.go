// SPDX-License-Identifier: Apache-2.0

package tasklog

import (
	"bytes"
	"io"
	"strconv"

	"github.com/volley-batch/volley/internal/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// linesBuffer is how much gathers before it is written.
	linesBuffer = 64 << 10
	// maxHeldLine is how much of a line is held back until its end comes. Of a longer one
	// the parts are written as they come.
	maxHeldLine = 64 << 10
)

// Lines writes the output of task after task as whole lines, each with the prefix
// of its task. Both streams may go to the same terminal or file, so a line that one of
// them has not ended must not run together with one of the other.
type Lines struct {
	streams [2]lineStream
	// last is the stream that was written to last: what is in its buffer comes first.
	last   int
	prefix string
}

// Prefix is the prefix of a task's output lines.
func Prefix(style render.Style, j *volleyv1.Job, index uint64) string {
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
	held  []byte // of the last line
	open  bool   // a part of the last line is written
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

// End ends the lines that the task did not.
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

// Flush writes what has gathered.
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

// writePrefixed adds what was held back of a line, and b, behind the prefix.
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
