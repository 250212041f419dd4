// SPDX-License-Identifier: Apache-2.0

package script

import (
	"encoding/json"
	"fmt"
	"io"
	"sync"
)

// Link is the connection to a script. It is safe for concurrent use.
type Link struct {
	Call
	// Requests is closed when the script has ended. That is noticed only once all requests are received.
	Requests <-chan json.RawMessage

	mu     sync.Mutex
	events io.Writer
}

// Open reads the first line of r, and calls onEnd after the last.
func Open(r io.Reader, w io.Writer, onEnd func()) (*Link, error) {
	requests, decoder := make(chan json.RawMessage), json.NewDecoder(r)
	call, err := decodeCall(decoder)
	if err != nil {
		return nil, fmt.Errorf("read the first line from the Python package: %w", err)
	}
	go func() {
		defer close(requests)
		defer onEnd()
		for {
			var request json.RawMessage
			if err := decoder.Decode(&request); err != nil {
				return
			}
			requests <- request
		}
	}()
	return &Link{Call: call, Requests: requests, events: w}, nil
}

// Send sends an event, whose value JSON must be able to encode. It is dropped if the script has gone.
func (l *Link) Send(name string, value any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	_ = json.NewEncoder(l.events).Encode(map[string]any{name: value})
}

// SendJSON is Send for a value that is known to be valid JSON on one line.
func (l *Link) SendJSON(name string, value []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	fmt.Fprintf(l.events, "{%q:%s}\n", name, value)
}

// Writer returns a writer that sends text as events of this name.
func (l *Link) Writer(name string) io.Writer { return eventWriter{l, name} }

type eventWriter struct {
	link *Link
	name string
}

func (w eventWriter) Write(text []byte) (int, error) {
	w.link.Send(w.name, string(text))
	return len(text), nil
}
