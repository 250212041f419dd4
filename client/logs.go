// SPDX-License-Identifier: Apache-2.0

package client

import (
	"slices"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// ContinueLogs advances a request of [Client.Logs] past its response m. It is
// for callers that continue with another Client.
func ContinueLogs(req *volleyv1.ReadLogsRequest, m *volleyv1.ReadLogsResponse) {
	at := slices.IndexFunc(req.After, func(p *volleyv1.LogPosition) bool {
		return p.Index == m.Index && p.Stream == m.Stream && p.Attempt == m.Attempt
	})
	if at < 0 {
		// Earlier attempts are complete.
		req.After = slices.DeleteFunc(req.After, func(p *volleyv1.LogPosition) bool { return p.Index == m.Index && p.Attempt < m.Attempt })
		at = len(req.After)
		req.After = append(req.After, &volleyv1.LogPosition{Index: m.Index, Stream: m.Stream, Attempt: m.Attempt})
	}
	if p := req.After[at]; m.Position > 0 {
		p.Bytes = m.Position // lines of ranks may have newlines that were added
	} else {
		p.Bytes += int64(len(m.Data))
	}
}

// TaskLog is a part of the output of a task.
type TaskLog struct {
	Index  uint64
	Stream volleyv1.LogStream
	Data   []byte
	// Err is why the task's output, or the rest of it, cannot be read. Other
	// tasks still follow. Refused: its node is not connected. NotFound: the
	// result was reused, and its output is gone.
	Err error
}

// taskPosition is how much was read of the last task.
type taskPosition struct {
	index          uint64
	attempt        uint32
	stdout, stderr int
}

func (p *taskPosition) bytesOf(s volleyv1.LogStream) *int {
	if s == volleyv1.LogStream_LOG_STREAM_STDERR {
		return &p.stderr
	}
	return &p.stdout
}

// skip returns the part of l that is past the position, and reduces the
// position by what it skipped.
func (p *taskPosition) skip(l *volleyv1.TaskLog) []byte {
	if l.Index != p.index || l.Attempt != p.attempt {
		return l.Data
	}
	n := p.bytesOf(l.Stream)
	had := min(*n, len(l.Data))
	*n -= had
	return l.Data[had:]
}

// add moves the position by n bytes of l.
func (p *taskPosition) add(l *volleyv1.TaskLog, n int) {
	switch {
	case l.Error != "":
		*p = taskPosition{index: l.Index + 1} // the task is complete
		return
	case l.Index != p.index || l.Attempt != p.attempt:
		*p = taskPosition{index: l.Index, attempt: l.Attempt}
	}
	*p.bytesOf(l.Stream) += n
}
