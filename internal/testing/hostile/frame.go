// SPDX-License-Identifier: Apache-2.0

package hostile

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"strings"
)

// Types and flags of HTTP/2 frames, RFC 9113.
const (
	frameData         = 0
	frameHeaders      = 1
	frameReset        = 3
	frameSettings     = 4
	framePing         = 6
	frameWindow       = 8
	frameContinuation = 9

	flagEndStream  = 1
	flagEndHeaders = 4
)

const preface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"

// frame appends one frame.
func frame(b []byte, kind, flags byte, stream uint32, payload []byte) []byte {
	n := len(payload)
	b = append(b, byte(n>>16), byte(n>>8), byte(n), kind, flags)
	b = binary.BigEndian.AppendUint32(b, stream)
	return append(b, payload...)
}

// opening is what a client says first.
func opening() []byte { return frame([]byte(preface), frameSettings, 0, 0, nil) }

// field appends a header in the plainest form of HPACK: a literal that is not
// indexed.
func field(b []byte, name, value string) []byte {
	b = append(b, 0)
	for _, s := range []string{name, value} {
		b = hpackInt(b, 0, 7, uint64(len(s)))
		b = append(b, s...)
	}
	return b
}

// hpackInt appends an integer with a prefix of so many bits.
func hpackInt(b []byte, first byte, bits int, n uint64) []byte {
	most := uint64(1)<<bits - 1
	if n < most {
		return append(b, first|byte(n))
	}
	b = append(b, first|byte(most))
	for n -= most; n >= 0x80; n >>= 7 {
		b = append(b, byte(n)|0x80)
	}
	return append(b, byte(n))
}

// head is the header block of a call.
func head(method, contentType string, more ...string) []byte {
	var b []byte
	b = field(b, ":method", "POST")
	b = field(b, ":scheme", "https")
	b = field(b, ":path", method)
	b = field(b, ":authority", "volley")
	b = field(b, "content-type", contentType)
	b = field(b, "te", "trailers")
	for i := 0; i+1 < len(more); i += 2 {
		b = field(b, more[i], more[i+1])
	}
	return b
}

const grpcType = "application/grpc"

// message is one message of gRPC that says it is so long.
func message(compressed bool, says int, payload []byte) []byte {
	b := []byte{0}
	if compressed {
		b[0] = 1
	}
	return append(binary.BigEndian.AppendUint32(b, uint32(says)), payload...)
}

// Noise is n random bytes.
func Noise(rng *rand.Rand, n int) []byte {
	b := make([]byte, n)
	for i := range b {
		b[i] = byte(rng.Uint32())
	}
	return b
}

// Stream is what one connection sends.
type Stream struct {
	Name  string
	Bytes []byte
}

// Plain are streams for a port, before or without TLS.
func Plain(rng *rand.Rand) []Stream {
	return []Stream{
		{"nothing", nil},
		{"noise", Noise(rng, 1+rng.IntN(64<<10))},
		{"a few bytes", Noise(rng, 1+rng.IntN(8))},
		{"http/1.1 get", []byte("GET / HTTP/1.1\r\nHost: volley\r\n\r\n")},
		{"http/1.1 post", []byte("POST /volley.v1.JobService/SubmitJob HTTP/1.1\r\nHost: volley\r\nContent-Length: 4\r\n\r\n\x00\x00\x00\x00")},
		{"http/1.1 headers without end", []byte("GET / HTTP/1.1\r\n" + strings.Repeat("X-A: "+strings.Repeat("a", 1000)+"\r\n", 200))},
		{"http/2", frame(opening(), frameHeaders, flagEndHeaders|flagEndStream, 1, head("/volley.v1.AuthService/ListTokens", grpcType))},
		{"journal", append([]byte("VOLLEY-RAFT/1 secret\n"), Noise(rng, 4096)...)},
		{"journal without end", []byte("VOLLEY-RAFT/1 " + strings.Repeat("x", 32<<10))},
		{"hello of a journal", append([]byte("volleyJ\x01"), Noise(rng, 2048)...)},
		{"tls record", append([]byte{22, 3, 1, 0x40, 0}, Noise(rng, 0x4000)...)},
		{"tls hello", append([]byte{22, 3, 1, 0x01, 0, 1, 0, 0, 0xfc, 3, 3}, Noise(rng, 0xfa)...)},
		{"long tls hello", append([]byte{22, 3, 1, 0x40, 0, 1, 0xff, 0xff, 0xff}, Noise(rng, 60<<10)...)},
		{"tls alert", []byte{21, 3, 3, 0, 2, 2, 40}},
		{"ssh", []byte("SSH-2.0-x\r\n")},
	}
}

// Inner are streams for a connection that speaks HTTP/2, behind TLS or without.
func Inner(rng *rand.Rand) []Stream {
	list := []Stream{
		{"noise", Noise(rng, 1+rng.IntN(64<<10))},
		{"http/1.1", []byte("GET / HTTP/1.1\r\nHost: volley\r\n\r\n")},
		{"preface and noise", append([]byte(preface), Noise(rng, 1+rng.IntN(64<<10))...)},
		{"half a preface", []byte(preface[:1+rng.IntN(len(preface)-1)])},
	}
	add := func(name string, b []byte) { list = append(list, Stream{name, b}) }

	b := opening()
	for range 500 {
		b = frame(b, byte(rng.IntN(12)), byte(rng.Uint32()), rng.Uint32()>>uint(rng.IntN(32)), Noise(rng, rng.IntN(200)))
	}
	add("random frames", b)

	b = opening()
	for i := range 5000 {
		id := uint32(2*i + 1)
		b = frame(b, frameHeaders, flagEndHeaders, id, head("/volley.v1.JobService/WatchJob", grpcType))
		b = frame(b, frameReset, 0, id, []byte{0, 0, 0, 8})
	}
	add("streams begun and reset", b)

	b = frame(opening(), frameHeaders, 0, 1, head("/volley.v1.AuthService/Join", grpcType))
	for i := range 64 {
		b = frame(b, frameContinuation, 0, 1, field(nil, fmt.Sprint("x-", i), strings.Repeat("a", 16<<10)))
	}
	add("headers without end", frame(b, frameContinuation, flagEndHeaders, 1, nil))

	// One entry of the table, named again by a byte each time.
	swell := append(head("/volley.v1.AuthService/Join", grpcType), 0x40)
	swell = append(hpackInt(swell, 0, 7, 3), "x-a"...)
	swell = append(hpackInt(swell, 0, 7, 4000), strings.Repeat("a", 4000)...)
	for range 12_000 - len(swell) {
		swell = append(swell, 0x80|62)
	}
	b = opening()
	for i := range 10 {
		b = frame(b, frameHeaders, flagEndHeaders, uint32(2*i+1), swell)
		swell = append(head("/volley.v1.AuthService/Join", grpcType), swell[len(swell)-7000:]...)
	}
	add("headers that swell", b)

	b = opening()
	for range 3000 {
		b = frame(b, frameSettings, 0, 0, []byte{0, 4, 0x7f, 0xff, 0xff, 0xff})
	}
	add("settings", b)
	b = opening()
	for range 3000 {
		b = frame(b, framePing, 0, 0, Noise(rng, 8))
	}
	add("pings", b)
	b = frame(opening(), frameWindow, 0, 0, []byte{0x7f, 0xff, 0xff, 0xff})
	add("windows that overflow", frame(b, frameWindow, 0, 0, []byte{0x7f, 0xff, 0xff, 0xff}))

	for _, method := range []string{"/volley.v1.AuthService/Join", "/volley.v1.JobService/SubmitJob"} {
		b = opening()
		for i := range 16 {
			id := uint32(2*i + 1)
			b = frame(b, frameHeaders, flagEndHeaders, id, head(method, grpcType))
			b = frame(b, frameData, 0, id, message(false, 64<<20, Noise(rng, 16<<10)))
		}
		add("half messages of 64 MiB for "+method, b)
	}
	b = frame(opening(), frameHeaders, flagEndHeaders, 1, head("/volley.v1.AuthService/Join", grpcType, "grpc-encoding", "gzip"))
	add("compressed", frame(b, frameData, flagEndStream, 1, message(true, 1000, Noise(rng, 1000))))
	b = frame(opening(), frameHeaders, flagEndHeaders, 1, head("/volley.v1.AuthService/Join", grpcType))
	add("a message of 4 GiB", frame(b, frameData, 0, 1, message(false, 1<<32-1, Noise(rng, 1000))))
	b = frame(opening(), frameHeaders, flagEndHeaders, 1, head("/volley.v1.AuthService/ListTokens", "application/grpc-web+proto"))
	add("grpc-web", frame(b, frameData, flagEndStream, 1, message(false, 0, nil)))
	b = opening()
	for i := range 2000 {
		b = frame(b, frameHeaders, flagEndHeaders, uint32(2*i+1), head("/"+string(Noise(rng, 20))+"/x", grpcType, "grpc-timeout", "99999999H", "volley-forwarded-bin", "AAAA"))
	}
	add("calls that are not there", b)
	return list
}
