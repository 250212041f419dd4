// SPDX-License-Identifier: Apache-2.0

package awsbatch

import (
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// mergeCursor is a place among the events of many streams, which are ordered by timestamp, job, task, attempt,
// and then as in their stream. It is the token of FilterLogEvents.
type mergeCursor struct {
	timestamp  int64
	job, index uint64
	attempt    uint32
	position   logPosition
}

const mergeCursorFormat = "%d.%d.%d.%d.%d.%d"

func cursorIn(s *logStream, timestamp int64, position logPosition) mergeCursor {
	return mergeCursor{timestamp, s.job, s.index, s.attempt, position}
}

func (c mergeCursor) token() string {
	return base64.RawURLEncoding.EncodeToString(fmt.Appendf(nil, mergeCursorFormat, c.timestamp, c.job, c.index, c.attempt, c.position[0], c.position[1]))
}

func parseMergeCursor(token string) (c mergeCursor, err error) {
	text, err := base64.RawURLEncoding.DecodeString(token)
	if err == nil {
		_, err = fmt.Sscanf(string(text), mergeCursorFormat, &c.timestamp, &c.job, &c.index, &c.attempt, &c.position[0], &c.position[1])
	}
	if err != nil || c.token() != token || min(c.timestamp, c.position[0], c.position[1]) < 0 || c.timestamp == untimed {
		return c, errBadLogToken
	}
	return c, nil
}

// compare orders cursors, but not those within one timestamp of one stream.
func (c mergeCursor) compare(o mergeCursor) int {
	return cmp.Or(cmp.Compare(c.timestamp, o.timestamp), cmp.Compare(c.job, o.job), cmp.Compare(c.index, o.index), cmp.Compare(c.attempt, o.attempt))
}

// logMerger reads the events of many streams in order. It opens a stream only when its turn may have come.
type logMerger struct {
	jobs  volleyv1.JobServiceClient
	times timeRange
	// named is set if the caller has named the streams: then one that cannot be read now is an error.
	named bool

	// unopened is sorted by start. open is sorted by the next event, the earliest last.
	unopened []*logStream
	open     []mergedStream
	// cursor lies behind all that was read.
	cursor mergeCursor
	// opened counts the streams that were opened, for the caller's budget.
	opened int
}

type mergedStream struct {
	reader *logReader
	next   *logEvent
}

func (s mergedStream) cursor() mergeCursor {
	return cursorIn(s.reader.stream, s.next.timestamp, s.reader.position())
}

func startOf(s *logStream) mergeCursor { return cursorIn(s, s.earliestPossibleEvent, logPosition{}) }

func newLogMerger(jobs volleyv1.JobServiceClient, streams []*logStream, named bool, times timeRange, after mergeCursor) *logMerger {
	slices.SortFunc(streams, func(a, b *logStream) int { return startOf(a).compare(startOf(b)) })
	return &logMerger{jobs: jobs, times: times, named: named, unopened: streams, cursor: after}
}

func (m *logMerger) isDone() bool { return len(m.unopened)+len(m.open) == 0 }

// peek returns the next event and its stream, or opens one more stream and returns nil. isDone must be false.
func (m *logMerger) peek(ctx context.Context) (*logEvent, *logStream, error) {
	if n := len(m.open); n > 0 && (len(m.unopened) == 0 || m.open[n-1].cursor().compare(startOf(m.unopened[0])) < 0) {
		return m.open[n-1].next, m.open[n-1].reader.stream, nil
	}
	s := m.unopened[0]
	m.unopened = m.unopened[1:]
	if start := startOf(s); start.compare(m.cursor) > 0 {
		m.cursor, m.opened = start, m.opened+1
	}
	err := m.openStream(ctx, s)
	if code := status.Code(err); code == codes.NotFound || code == codes.FailedPrecondition && !m.named {
		err = nil // it has no output, or its node is gone
	}
	return nil, nil, err
}

// openStream begins to read a stream at the cursor.
func (m *logMerger) openStream(ctx context.Context, s *logStream) error {
	times, position := timeRange{max(m.times.from, m.cursor.timestamp), m.times.to}, logPosition{}
	switch order := cursorIn(s, m.cursor.timestamp, position).compare(m.cursor); {
	case order < 0:
		times.from = max(times.from, m.cursor.timestamp+1)
	case order == 0:
		position = m.cursor.position
	}
	r, err := openLog(ctx, m.jobs, s, times)
	if err == nil {
		err = r.seek(ctx, position)
	}
	if err != nil {
		return err
	}
	return m.enqueue(ctx, r)
}

// pass moves over the event that peek has returned.
func (m *logMerger) pass(ctx context.Context) error {
	s := m.open[len(m.open)-1]
	m.open = m.open[:len(m.open)-1]
	s.reader.pass(s.next, false)
	m.cursor = s.cursor()
	return m.enqueue(ctx, s.reader)
}

func (m *logMerger) enqueue(ctx context.Context, r *logReader) error {
	next, err := r.peek(ctx, false)
	if next == nil {
		return err
	}
	s := mergedStream{r, next}
	i, _ := slices.BinarySearchFunc(m.open, s.cursor(), func(o mergedStream, c mergeCursor) int { return c.compare(o.cursor()) })
	m.open = slices.Insert(m.open, i, s)
	return nil
}
