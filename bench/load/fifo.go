// SPDX-License-Identifier: Apache-2.0

package load

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"
)

// fifo is the pipe through which processes say that they have started. It is
// open for reading and writing, so that reading never ends by itself.
type fifo struct {
	path  string
	file  *os.File
	lines chan fifoLine
	ended chan struct{}
}

type fifoLine struct {
	line string
	at   time.Time
}

// fifoEnd is the line that stops the reader.
const fifoEnd = "end"

func openFifo(path string) (*fifo, error) {
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		return nil, fmt.Errorf("make the pipe %s: %w", path, err)
	}
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return nil, fmt.Errorf("open the pipe: %w", err)
	}
	f := &fifo{path: path, file: file, lines: make(chan fifoLine, 64), ended: make(chan struct{})}
	go f.read()
	return f, nil
}

func (f *fifo) read() {
	defer close(f.ended)
	for s := bufio.NewScanner(f.file); s.Scan() && s.Text() != fifoEnd; {
		select {
		case f.lines <- fifoLine{s.Text(), time.Now()}:
		default: // a line from an abandoned sample
		}
	}
}

// close writes fifoEnd, because not every system wakes a reader when its pipe is closed.
func (f *fifo) close() error {
	_, err := f.file.WriteString(fifoEnd + "\n")
	if err == nil {
		<-f.ended
	}
	return errors.Join(err, f.file.Close())
}

// await waits for a line.
func (f *fifo) await(ctx context.Context, line string) (time.Time, error) {
	for {
		select {
		case s := <-f.lines:
			if s.line == line {
				return s.at, nil
			}
		case <-ctx.Done():
			return time.Time{}, ctx.Err()
		}
	}
}
