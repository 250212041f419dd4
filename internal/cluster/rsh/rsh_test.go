// SPDX-License-Identifier: Apache-2.0

package rsh

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestFrames(t *testing.T) {
	t.Parallel()
	var b bytes.Buffer
	long := bytes.Repeat([]byte("x"), MaxFrame+7)
	for _, f := range []struct {
		k    Kind
		data []byte
	}{{Ready, nil}, {Stdout, long}, {Exit, []byte{3}}} {
		if err := Write(&b, f.k, f.data); err != nil {
			t.Fatal(err)
		}
	}
	buf := make([]byte, MaxFrame)
	for n, want := range []struct {
		k    Kind
		size int
	}{{Ready, 0}, {Stdout, MaxFrame}, {Stdout, 7}, {Exit, 1}} {
		if k, data, err := Read(&b, buf); err != nil || k != want.k || len(data) != want.size {
			t.Errorf("frame %d: %v of %d bytes, %v", n, k, len(data), err)
		}
	}
	if _, _, err := Read(&b, buf); !errors.Is(err, io.EOF) {
		t.Errorf("at the end: %v", err)
	}
	if _, _, err := Read(strings.NewReader("\x05\x05\x00\x00\x00ab"), buf); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("cut off: %v", err)
	}
}

func TestTaken(t *testing.T) {
	t.Parallel()
	var b bytes.Buffer
	if err := WriteStdinAck(&b, Window); err != nil {
		t.Fatal(err)
	}
	k, data, err := Read(&b, make([]byte, MaxFrame))
	if err != nil || k != StdinAck {
		t.Fatal(k, err)
	}
	if n, err := ParseStdinAck(data); err != nil || n != Window {
		t.Errorf("%d, %v", n, err)
	}
	if _, err := ParseStdinAck(data[1:]); err == nil {
		t.Error("three bytes")
	}
}

func TestRequests(t *testing.T) {
	t.Parallel()
	want := &Request{Host: "job1-node2", Line: "echo \"a\nb\""}
	line, err := want.Append(nil)
	if err != nil || bytes.Count(line, []byte("\n")) != 1 {
		t.Fatalf("%q %v", line, err)
	}
	got, err := Parse(bytes.TrimSpace(line))
	if diff := cmp.Diff(want, got); err != nil || diff != "" {
		t.Errorf("%v (-want +got):\n%s", err, diff)
	}
	for _, bad := range []string{"", "{}", Magic, Magic + "{}", Magic + `{"host":"a"}`, Magic + "x"} {
		if r, err := Parse([]byte(bad)); err == nil {
			t.Errorf("%q is %+v", bad, r)
		}
	}
	if _, err := (&Request{Host: "a", Line: strings.Repeat("x", MaxRequest)}).Append(nil); err == nil {
		t.Error("a request above the limit")
	}
}

func FuzzRead(f *testing.F) {
	f.Add([]byte("\x05\x01\x00\x00\x00a"))
	buf := make([]byte, MaxFrame)
	f.Fuzz(func(t *testing.T, b []byte) {
		k, data, err := Read(bytes.NewReader(b), buf)
		if err == nil && (k < Ready || k > StdinAck || len(data) > len(b)) {
			t.Errorf("%v %d", k, len(data))
		}
		if r, err := Parse(b); err == nil && (r.Host == "" || r.Line == "") {
			t.Errorf("%+v", r)
		}
	})
}
