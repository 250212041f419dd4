// SPDX-License-Identifier: Apache-2.0

package timelimit

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"time"
)

// requestLine is the request without white space.
const requestLine = `{"timeout":{}}`

// maxRequestLen bounds the lines that may be the request, in bytes, so that others cost nothing.
const maxRequestLen = 2 * len(requestLine)

// Status is how a task stands with its time limit.
type Status struct {
	// Limit counts from the start of its process; 0: there is none, and Left is 0 too.
	Limit time.Duration
	// Left is never negative.
	Left time.Duration
}

// answer is a Status in seconds, or why there is none.
type answer struct {
	Timeout *float64 `json:"timeout"`
	Left    *float64 `json:"left"`
	Error   string   `json:"error,omitempty"`
}

// IsRequest reports whether a line is {"timeout": {}}.
func IsRequest(line []byte) bool {
	if len(line) > maxRequestLen || !bytes.Contains(line, []byte(`"timeout"`)) {
		return false
	}
	var compact bytes.Buffer
	return json.Compact(&compact, line) == nil && compact.String() == requestLine
}

// FormatAnswer returns the line that answers a request, with its newline.
func FormatAnswer(s Status) []byte {
	if s.Limit == 0 {
		return []byte(`{"timeout":null,"left":null}` + "\n")
	}
	return fmt.Appendf(nil, `{"timeout":%.3f,"left":%.3f}`+"\n", s.Limit.Seconds(), s.Left.Seconds())
}

// Ask asks the worker at socket, which is the value of VOLLEY_SOCKET. It fails for a while if the worker is restarted.
func Ask(ctx context.Context, socket string) (Status, error) {
	s, err := exchange(ctx, socket)
	if err != nil {
		return Status{}, fmt.Errorf("ask for the time limit: %w", err)
	}
	return s, nil
}

func exchange(ctx context.Context, socket string) (Status, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "unix", socket)
	if err != nil {
		return Status{}, err
	}
	defer func() { _ = conn.Close() }() // all is read by then
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Now()) })()
	if _, err := conn.Write([]byte(requestLine + "\n")); err != nil {
		return Status{}, err
	}
	line, err := bufio.NewReader(conn).ReadBytes('\n')
	if err != nil {
		return Status{}, err
	}
	return parseAnswer(line)
}

func parseAnswer(line []byte) (Status, error) {
	var a answer
	switch err := json.Unmarshal(line, &a); {
	case err != nil:
		return Status{}, err
	case a.Error != "":
		return Status{}, errors.New(a.Error)
	case a.Timeout == nil || a.Left == nil:
		return Status{}, nil
	}
	return Status{Limit: fromSeconds(*a.Timeout), Left: fromSeconds(*a.Left)}, nil
}

func fromSeconds(s float64) time.Duration {
	return time.Duration(s * float64(time.Second)).Round(time.Millisecond)
}
