// SPDX-License-Identifier: Apache-2.0

package batchstep

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"os"
	"os/exec"
	"sync"
	"syscall"
)

// link carries messages in JSON to and from another process. Any goroutine may send, and one may receive.
type link struct {
	decoder *json.Decoder
	// close ends the sending, which the other side takes for the end of this one.
	close func()

	mu      sync.Mutex
	encoder *json.Encoder
}

func newLink(in io.Reader, out io.WriteCloser) *link {
	return &link{decoder: json.NewDecoder(in), encoder: json.NewEncoder(out), close: func() { _ = out.Close() }}
}

func (l *link) send(message any) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.encoder.Encode(message)
}

func (l *link) receive(message any) error { return l.decoder.Decode(message) }

// startLinked starts `volley batch-step WORD` on this node or, unless shellHost is empty, on that one. Its process group
// is its own, so that it outlives a signal that ends the caller. The caller waits for the command after the last receive.
func startLinked(shellHost, word string) (*link, *exec.Cmd, error) {
	program, err := os.Executable()
	if err != nil {
		return nil, nil, err
	}
	args := []string{"volley", Command, word}
	if shellHost != "" {
		args = []string{"volley", "rsh", shellHost, `exec "$` + ProgramVariable + `"`, Command, word}
	}
	command := &exec.Cmd{Path: program, Args: args, Stderr: os.Stderr, SysProcAttr: &syscall.SysProcAttr{Setpgid: true}}
	out, outErr := command.StdinPipe()
	in, inErr := command.StdoutPipe()
	if err := errors.Join(outErr, inErr); err != nil {
		return nil, nil, err
	}
	return newLink(in, out), command, command.Start()
}

// rawStrings are arguments or variables, which need not be UTF-8 as the strings of JSON must.
type rawStrings []string

func (r rawStrings) MarshalJSON() ([]byte, error) {
	var joined []byte
	for _, text := range r {
		joined = append(append(joined, text...), 0)
	}
	return json.Marshal(joined)
}

func (r *rawStrings) UnmarshalJSON(data []byte) error {
	var joined []byte
	err := json.Unmarshal(data, &joined)
	for len(joined) > 0 {
		var text []byte
		text, joined, _ = bytes.Cut(joined, []byte{0})
		*r = append(*r, string(text))
	}
	return err
}
