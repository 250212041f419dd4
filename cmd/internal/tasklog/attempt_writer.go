// SPDX-License-Identifier: Apache-2.0

package tasklog

import (
	"errors"
	"hash/crc32"
	"io"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

var errAttemptsDiffer = errors.New("it was interrupted after a part was printed, and printed something else when it ran again")

// attemptWriter writes the output of one task after another, and knows how far the current one is.
//
// Even a task without retries runs again if its worker is lost. What was printed cannot be taken back, so as many bytes
// of the new attempt's stdout are left out, and endTask checks that they were the same.
type attemptWriter struct {
	out, errs io.Writer
	onError   func()
	// err is that of the first write that failed. Nothing is written after it.
	err error
	// buffer is for bufferedStream. Both streams share it, so that they keep their order in one terminal or file.
	buffer         []byte
	bufferedStream volleyv1.LogStream

	// attempt is that of the current task; 0: none has begun.
	attempt uint32
	// stdout and stderrBytes are what has been read of that attempt.
	stdout      checksum
	stderrBytes int64
	// printed is the stdout that was written for the task, from all its attempts.
	printed checksum
}

// checksum stands for the beginning of a stream.
type checksum struct {
	bytes int64
	crc   uint32
}

func (c *checksum) addBytes(data []byte) {
	c.bytes += int64(len(data))
	c.crc = crc32.Update(c.crc, crc32.IEEETable, data)
}

func newAttemptWriter(out, errs io.Writer, onError func()) *attemptWriter {
	return &attemptWriter{out: out, errs: errs, onError: onError}
}

func (w *attemptWriter) hasBegun() bool { return w.attempt > 0 }

// setAttempt says of which attempt the following writes are.
func (w *attemptWriter) setAttempt(attempt uint32) {
	if attempt != w.attempt {
		w.attempt = attempt
		w.stdout = checksum{}
		w.stderrBytes = 0
	}
}

// nextPositions says where the next read of the attempt begins.
func (w *attemptWriter) nextPositions() []*volleyv1.LogPosition {
	return []*volleyv1.LogPosition{
		{Stream: volleyv1.LogStream_LOG_STREAM_STDOUT, Attempt: w.attempt, Bytes: w.stdout.bytes},
		{Stream: volleyv1.LogStream_LOG_STREAM_STDERR, Attempt: w.attempt, Bytes: w.stderrBytes},
	}
}

func (w *attemptWriter) write(stream volleyv1.LogStream, data []byte) {
	if stream == volleyv1.LogStream_LOG_STREAM_STDERR {
		w.stderrBytes += int64(len(data))
	} else {
		repeated := min(w.printed.bytes-w.stdout.bytes, int64(len(data)))
		w.stdout.addBytes(data)
		data = data[repeated:]
		w.printed.addBytes(data)
	}
	if stream != w.bufferedStream || len(w.buffer) >= linesBuffer {
		w.flush()
	}
	w.bufferedStream = stream
	w.buffer = append(w.buffer, data...)
}

func (w *attemptWriter) flush() {
	if len(w.buffer) > 0 && w.err == nil {
		_, w.err = WriterFor(w.bufferedStream, w.out, w.errs).Write(w.buffer)
		if w.err != nil {
			w.onError()
		}
	}
	w.buffer = w.buffer[:0]
}

// endTask returns an error if what was printed is not the stdout of the task's last attempt.
func (w *attemptWriter) endTask() error {
	isSame := w.printed == w.stdout
	w.setAttempt(0)
	w.printed = checksum{}
	if !isSame {
		return errAttemptsDiffer
	}
	return nil
}
