// SPDX-License-Identifier: Apache-2.0

package rsh

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
)

// Magic begins a request. No line of results does: those are JSON objects.
const Magic = "VOLLEY-RSH "

// Bounds.
const (
	MaxFrame   = 64 << 10
	MaxRequest = 60 << 10
	// Window is how many bytes of stdin may be unacknowledged.
	Window = 256 << 10
)

// Request is a program to run on another node of the job.
type Request struct {
	Host string `json:"host"`
	// Line is for the shell of the node, as ssh has it.
	Line string `json:"line"`
}

// Kind says what a frame is.
type Kind byte

// The kinds of frames.
const (
	Ready Kind = iota + 1
	Stdin
	StdinEnd
	Signal // one byte, its number
	Stdout
	Stderr
	Exit // one byte, the exit code
	Error
	StdinAck // four bytes, little endian: further bytes of stdin that the program has consumed
)

// Append puts the request behind b, as a line.
func (r *Request) Append(b []byte) ([]byte, error) {
	text, err := json.Marshal(r)
	if err != nil {
		return nil, err
	}
	if len(Magic)+len(text) > MaxRequest {
		return nil, fmt.Errorf("a command of %d bytes is above the limit of %d", len(text), MaxRequest)
	}
	return append(append(append(b, Magic...), text...), '\n'), nil
}

// Parse reads a line that begins with Magic.
func Parse(line []byte) (*Request, error) {
	if len(line) < len(Magic) || string(line[:len(Magic)]) != Magic {
		return nil, errors.New("no request")
	}
	r := &Request{}
	if err := json.Unmarshal(line[len(Magic):], r); err != nil {
		return nil, fmt.Errorf("malformed request: %w", err)
	}
	if r.Host == "" || r.Line == "" {
		return nil, errors.New("the request names no host, or no command")
	}
	return r, nil
}

// WriteStdinAck acknowledges n more bytes of stdin.
func WriteStdinAck(w io.Writer, n uint32) error {
	return Write(w, StdinAck, binary.LittleEndian.AppendUint32(nil, n))
}

// ParseStdinAck returns the byte count of a StdinAck frame.
func ParseStdinAck(data []byte) (uint32, error) {
	if len(data) != 4 {
		return 0, errors.New("malformed frame")
	}
	return binary.LittleEndian.Uint32(data), nil
}

const header = 5

// Write writes a frame in one call, or several where there is more than fits into
// one.
func Write(w io.Writer, k Kind, data []byte) error {
	for {
		n := min(len(data), MaxFrame)
		b := make([]byte, header, header+n)
		b[0] = byte(k)
		binary.LittleEndian.PutUint32(b[1:], uint32(n))
		if _, err := w.Write(append(b, data[:n]...)); err != nil {
			return err
		}
		if data = data[n:]; len(data) == 0 {
			return nil
		}
	}
}

// Read reads a frame into buf, which has to have MaxFrame bytes.
func Read(r io.Reader, buf []byte) (Kind, []byte, error) {
	var h [header]byte
	if _, err := io.ReadFull(r, h[:]); err != nil {
		return 0, nil, err
	}
	n := binary.LittleEndian.Uint32(h[1:])
	if k := Kind(h[0]); k < Ready || k > StdinAck || n > MaxFrame || int(n) > len(buf) {
		return 0, nil, errors.New("malformed frame")
	}
	if _, err := io.ReadFull(r, buf[:n]); err != nil {
		if errors.Is(err, io.EOF) {
			err = io.ErrUnexpectedEOF
		}
		return 0, nil, err
	}
	return Kind(h[0]), buf[:n], nil
}
