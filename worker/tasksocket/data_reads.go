// SPDX-License-Identifier: Apache-2.0

package tasksocket

import (
	"bytes"
	"context"
	"io"
	"net"
)

// DataServer answers the lines {"read": …} of one connection, with which a warm program reads the data of its map.
type DataServer interface {
	// Serve blocks until the answer is written. The error is that of w.
	Serve(line []byte, w io.Writer) error
	io.Closer
}

// isReadLine reports whether the first key of a line is "read".
func isReadLine(line []byte) bool {
	rest, ok := bytes.CutPrefix(line, []byte("{"))
	return ok && bytes.HasPrefix(bytes.TrimSpace(rest), []byte(`"read"`))
}

// serveDataReads answers first and all further lines of a connection. A download ends when the program hangs up.
func serveDataReads(conn net.Conn, in *lineReader, first []byte, open func(context.Context) DataServer) {
	ctx, cancel := context.WithCancel(context.Background())
	lines := make(chan []byte, 1)
	lines <- bytes.Clone(first)
	go func() {
		defer close(lines)
		defer cancel()
		for line, err := in.next(); err == nil; line, err = in.next() {
			lines <- bytes.Clone(line)
		}
	}()
	server := open(ctx)
	defer server.Close()
	for line := range lines {
		if err := server.Serve(line, conn); err != nil {
			_ = conn.Close() // ends the lines
		}
	}
}
