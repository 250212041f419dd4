// SPDX-License-Identifier: Apache-2.0

package tasklog

import (
	"bytes"
	"fmt"
	"io"

	"github.com/volley-batch/volley/internal/text/render"
)

// RankLines writes lines of several ranks, each with its prefix. An incomplete line is terminated
// when another rank writes.
type RankLines struct {
	w      io.Writer
	prefix func(rank uint64) string
	inLine bool
	rank   uint64
	buf    []byte
}

// NewRankLines returns a RankLines that writes to w, with the rank before each line if prefixed.
func NewRankLines(w io.Writer, style render.Style, prefixed bool) *RankLines {
	l := &RankLines{w: w, prefix: func(uint64) string { return "" }}
	if prefixed {
		l.prefix = func(rank uint64) string { return style.Dim(RankPrefix(rank)) }
	}
	return l
}

func (l *RankLines) WriteRank(rank uint64, b []byte) error {
	l.buf = l.buf[:0]
	if l.inLine && l.rank != rank {
		l.buf = append(l.buf, '\n')
		l.inLine = false
	}
	l.rank = rank
	for line := range bytes.Lines(b) {
		if !l.inLine {
			l.buf = append(l.buf, l.prefix(rank)...)
		}
		l.buf = append(l.buf, line...)
		l.inLine = line[len(line)-1] != '\n'
	}
	// One write, so that two ranks never share a terminal line.
	_, err := l.w.Write(l.buf)
	return err
}

// End terminates an incomplete line.
func (l *RankLines) End() {
	if l.inLine {
		_, _ = io.WriteString(l.w, "\n")
		l.inLine = false
	}
}

func RankPrefix(rank uint64) string { return fmt.Sprintf("[%d] ", rank) }
