// SPDX-License-Identifier: Apache-2.0

package batchstep

import (
	"errors"
	"io"
	"os"
	"syscall"
	"time"
)

const (
	// lingerTime is how long output is awaited after a program's end. It may be on its way through a `tee`.
	lingerTime = 200 * time.Millisecond
	// maxPipeBytes is the most that a pipe holds on Linux.
	maxPipeBytes = 1 << 20
	copyBytes    = 32 << 10
)

// outputPipe copies what programs write to it.
type outputPipe struct {
	// writeEnd is for the program. Its starter closes it afterwards.
	writeEnd *os.File
	readEnd  *os.File
	copied   chan struct{} // closed at the end
}

// newOutputPipe begins to copy. It goes on after errors of `to`, so that no program blocks.
func newOutputPipe(to io.Writer) (*outputPipe, error) {
	readEnd, writeEnd, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	return copyOutput(readEnd, writeEnd, to), nil
}

// copyOutput is newOutputPipe for the ends of a pipe or a terminal.
func copyOutput(readEnd, writeEnd *os.File, to io.Writer) *outputPipe {
	p := &outputPipe{writeEnd: writeEnd, readEnd: readEnd, copied: make(chan struct{})}
	go p.copyTo(to)
	return p
}

func (p *outputPipe) copyTo(to io.Writer) {
	defer close(p.copied)
	buffer := make([]byte, copyBytes)
	for {
		n, err := p.readEnd.Read(buffer)
		if n > 0 {
			_, _ = to.Write(buffer[:n])
		}
		if errors.Is(err, os.ErrDeadlineExceeded) {
			p.copyBuffered(to, buffer)
		}
		if err != nil {
			return
		}
	}
}

// copyBuffered copies what the pipe holds, without waiting for more.
func (p *outputPipe) copyBuffered(to io.Writer, buffer []byte) {
	raw, err := p.readEnd.SyscallConn()
	if err != nil {
		return
	}
	_ = raw.Control(func(fd uintptr) {
		for total := 0; total < maxPipeBytes; {
			n, _ := syscall.Read(int(fd), buffer)
			if n <= 0 {
				return
			}
			_, _ = to.Write(buffer[:n])
			total += n
		}
	})
}

// finishPipes blocks until all programs have closed the pipes, or until `patience` has passed and what they have written
// by then is copied.
func finishPipes(pipes []*outputPipe, patience time.Duration) {
	deadline := time.Now().Add(patience)
	for _, p := range pipes {
		if err := p.readEnd.SetReadDeadline(deadline); err != nil { // a terminal on macOS
			time.AfterFunc(patience, func() { _ = p.readEnd.Close() })
		}
	}
	for _, p := range pipes {
		<-p.copied
		_ = p.readEnd.Close() // it was only read
	}
}
