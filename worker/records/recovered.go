// SPDX-License-Identifier: Apache-2.0

package records

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/data/rows"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Recovered is a task as an earlier worker process left it in its write-ahead file.
type Recovered struct {
	Tracker *Tracker

	proc          *Process // the last that was started; nil: none
	procEnded     bool     // its rows have been taken
	socketFrom    int64
	hasSocketRows bool
	hasResult     bool
}

// Recover reads a write-ahead file, and reports all its answers again. The tracker continues the file.
func Recover(path string, report func(*volleyv1.RecordReport)) (*Recovered, error) {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	r := &Recovered{}
	size, err := readFrames(f, func(kind frameKind, payload []byte, position int64) {
		var task Task
		if r.Tracker != nil {
			r.apply(kind, payload, position)
		} else if kind == frameTask && json.Unmarshal(payload, &task) == nil && len(task.Records) > 0 {
			r.Tracker = NewTracker(task, path, report)
		}
	})
	if err == nil && r.Tracker == nil {
		err = errors.New("it names no task")
	}
	if err == nil {
		err = f.Truncate(size)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("read %s: %w", path, err), f.Close())
	}
	r.Tracker.log.file, r.Tracker.log.written = f, size
	return r, nil
}

func (r *Recovered) apply(kind frameKind, payload []byte, position int64) {
	t := r.Tracker
	switch kind {
	case frameReport:
		if report := (&volleyv1.RecordReport{}); proto.Unmarshal(payload, report) == nil {
			t.replay(report)
			t.report(report)
		}
	case frameProposal:
		if e, _, err := rows.Cut(payload); err == nil && e.Record < t.Len() {
			t.markProposed(e.Record, position)
		}
	case frameSettled:
		t.proposed = nil
	case frameProcess:
		if p := (&Process{}); json.Unmarshal(payload, p) == nil {
			r.proc, r.procEnded, r.socketFrom, r.hasSocketRows = p, false, position, false
		}
	case frameSocketRow:
		r.hasSocketRows = true
	case frameProcessEnd:
		r.procEnded = true
	case frameResult:
		r.hasResult = true
	case frameTask:
	}
}

// HasResult reports whether a process has reported a result that speaks for all its records. That is not in the file.
func (r *Recovered) HasResult() bool { return r.hasResult }

// NeedsSource reports whether a process may have left rows that are not matched with their records yet.
func (r *Recovered) NeedsSource() bool { return r.proc != nil && !r.procEnded }

// Collector returns the collector of the task's last process; nil: it has started none.
func (r *Recovered) Collector(source Source) *Collector {
	if r.proc == nil {
		return nil
	}
	c := resumeCollector(r.Tracker, *r.proc, source)
	c.announced, c.socketFrom, c.hasSocketRows = true, r.socketFrom, r.hasSocketRows
	return c
}

// Finish reports the rows of a task whose processes are dead, and closes the tracker. source is nil if it is
// not needed, or the records cannot be read.
func (r *Recovered) Finish(source Source) error {
	accept := true
	if r.NeedsSource() && source != nil {
		accept = !r.Collector(source).End(Interrupted, true).OrderRefuted
	}
	err := r.Tracker.settleProposals(accept)
	r.Tracker.Close()
	return err
}
