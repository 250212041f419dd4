// SPDX-License-Identifier: Apache-2.0

package taskmetrics

import (
	"errors"
	"io"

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
	// sinks and offsets, in bytes, are by output.Stream.
	sinks   [2]lineScanner
	offsets [2]int64
}

// streams has stdout last: a final value there counts for more than a progress bar on stderr.
var streams = [...]output.Stream{output.Stderr, output.Stdout}

var errEnoughRead = errors.New("enough read")

// read scans what is new in the log. Until the task has ended that is at most maxLiveRead of each stream, so that
// it does not delay the values of other tasks.
func (l *logReader) read(ended bool) error {
	const maxLiveRead = 2 << 20
	if info, err := l.store.Lookup(l.ref); err != nil || (!ended && info.Bytes == l.offsets) {
		return err
	}
	r := l.store.NewReader()
	defer r.Close()
	for _, stream := range streams {
		from := l.offsets[stream]
		err := r.Read(l.ref, stream, from, func(b []byte, position int64) error {
			_, _ = l.sinks[stream].Write(b) // never fails
			l.offsets[stream] = position
			if !ended && position-from >= maxLiveRead {
				return errEnoughRead
			}
			return nil
		})
		if err != nil && !errors.Is(err, errEnoughRead) {
			return err
		}
		if ended {
			l.sinks[stream].EndLine()
		}
	}
	return nil
}
