// SPDX-License-Identifier: Apache-2.0

package taskmetrics

import (
	"errors"
	"io"
	"time"

	"github.com/volley-batch/volley/worker/output"
)

// lineScanner takes one stream of a log.
type lineScanner interface {
	io.Writer
	EndLine()
}

// logReader passes the log of one attempt to scanners.
type logReader struct {
	store *output.Store
	ref   output.Ref
	task  Interruptible
	// isCutShort: the task was interrupted before the end of its log was read.
	isCutShort bool
	// sinks and offsets, in bytes, are by output.Stream.
	sinks   [2]lineScanner
	offsets [2]int64
}

func newLogReader(a *Attempt) logReader { return logReader{store: a.Logs, ref: a.Ref, task: a.Task} }

// streams has stdout last: a final value there counts for more than a progress bar on stderr.
var streams = [...]output.Stream{output.Stderr, output.Stdout}

var errEnoughRead = errors.New("enough read")

const (
	// liveReadTime bounds the reading of each stream while the task runs, so that it does not delay the values of other tasks.
	liveReadTime = 50 * time.Millisecond
	// lastReadTime is how long an interrupted task may be kept for each stream.
	lastReadTime = 500 * time.Millisecond
)

// read scans what is new in the log, or as much as there is time for.
func (l *logReader) read(ended bool) error {
	if info, err := l.store.Lookup(l.ref); err != nil || (!ended && info.Bytes == l.offsets) {
		return err
	}
	r := l.store.NewReader()
	defer r.Close()
	for _, stream := range streams {
		began := time.Now()
		isFirst := true
		err := r.Read(l.ref, stream, l.offsets[stream], func(b []byte, position int64) error {
			if !isFirst && l.isOutOfTime(began, ended) {
				return errEnoughRead
			}
			isFirst = false
			_, _ = l.sinks[stream].Write(b) // never fails
			l.offsets[stream] = position
			return nil
		})
		if err != nil && !errors.Is(err, errEnoughRead) {
			return err
		}
		if ended && err != nil {
			l.isCutShort = true
			return nil
		}
		if ended {
			l.sinks[stream].EndLine()
		}
	}
	return nil
}

func (l *logReader) isOutOfTime(began time.Time, ended bool) bool {
	if !ended {
		return time.Since(began) > liveReadTime
	}
	return time.Since(began) > lastReadTime && l.task.IsInterrupted()
}
