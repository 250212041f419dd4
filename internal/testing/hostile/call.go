// SPDX-License-Identifier: Apache-2.0

package hostile

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
)

// Method is an RPC.
type Method struct {
	protoreflect.MethodDescriptor
	// Path is its full name, /service/method.
	Path string
}

// Unary says that it has one request and one answer.
func (m Method) Unary() bool { return !m.IsStreamingClient() && !m.IsStreamingServer() }

// Methods are all RPCs of our API that the program has linked, by name.
func Methods() []Method {
	var list []Method
	protoregistry.GlobalFiles.RangeFilesByPackage("volley.v1", func(f protoreflect.FileDescriptor) bool {
		for i := range f.Services().Len() {
			s := f.Services().Get(i)
			for j := range s.Methods().Len() {
				m := s.Methods().Get(j)
				list = append(list, Method{m, fmt.Sprintf("/%s/%s", s.FullName(), m.Name())})
			}
		}
		return true
	})
	slices.SortFunc(list, func(a, b Method) int { return strings.Compare(a.Path, b.Path) })
	return list
}

// raw passes bytes where messages belong.
type raw struct{}

var _ encoding.CodecV2 = raw{}

func (raw) Name() string { return "proto" }

func (raw) Marshal(v any) (mem.BufferSlice, error) {
	b, ok := v.([]byte)
	if !ok {
		return nil, fmt.Errorf("hostile: %T is no message of bytes", v)
	}
	return mem.BufferSlice{mem.SliceBuffer(b)}, nil
}

func (raw) Unmarshal(data mem.BufferSlice, v any) error {
	b, ok := v.(*[]byte)
	if !ok {
		return fmt.Errorf("hostile: %T takes no bytes", v)
	}
	*b = data.Materialize()
	return nil
}

// Call makes a call with raw messages and returns its status. A client stream gets all messages, other
// methods the first. Up to four responses are read and discarded.
func Call(ctx context.Context, conn grpc.ClientConnInterface, m Method, messages ...[]byte) error {
	opt := grpc.ForceCodecV2(raw{})
	if m.Unary() {
		var out []byte
		return conn.Invoke(ctx, m.Path, messages[0], &out, opt)
	}
	if !m.IsStreamingClient() {
		messages = messages[:1]
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s, err := conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, m.Path, opt)
	if err != nil {
		return err
	}
	for _, b := range messages {
		if s.SendMsg(b) != nil {
			break // RecvMsg says why
		}
	}
	if err := s.CloseSend(); err != nil {
		return err
	}
	for range 4 {
		var out []byte
		switch err := s.RecvMsg(&out); {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		}
	}
	return nil
}

// Message is a request that is wrong in one of many ways: noise, or fields of the
// type with values that nobody would send, or the same with a flipped bit or cut
// off.
func Message(rng *rand.Rand, of protoreflect.MessageDescriptor) []byte {
	if rng.IntN(8) == 0 {
		return Noise(rng, rng.IntN(300))
	}
	b := fields(rng, of, 4)
	switch {
	case len(b) > 0 && rng.IntN(4) == 0:
		b[rng.IntN(len(b))] ^= 1 << rng.IntN(8)
	case len(b) > 0 && rng.IntN(8) == 0:
		b = b[:rng.IntN(len(b))]
	}
	return b
}

func fields(rng *rand.Rand, of protoreflect.MessageDescriptor, depth int) []byte {
	var b []byte
	for i := range of.Fields().Len() {
		f := of.Fields().Get(i)
		for range rng.IntN(3) {
			b = value(rng, b, f, depth)
			if !f.IsList() && !f.IsMap() {
				break
			}
		}
	}
	return b
}

// value appends one field.
func value(rng *rand.Rand, b []byte, f protoreflect.FieldDescriptor, depth int) []byte {
	n := f.Number()
	switch f.Kind() {
	case protoreflect.MessageKind, protoreflect.GroupKind:
		if depth == 0 {
			return b
		}
		return protowire.AppendBytes(protowire.AppendTag(b, n, protowire.BytesType), fields(rng, f.Message(), depth-1))
	case protoreflect.StringKind, protoreflect.BytesKind:
		return protowire.AppendBytes(protowire.AppendTag(b, n, protowire.BytesType), text(rng, f.Kind() == protoreflect.BytesKind))
	case protoreflect.FloatKind, protoreflect.Fixed32Kind, protoreflect.Sfixed32Kind:
		return protowire.AppendFixed32(protowire.AppendTag(b, n, protowire.Fixed32Type), uint32(number(rng)))
	case protoreflect.DoubleKind, protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind:
		return protowire.AppendFixed64(protowire.AppendTag(b, n, protowire.Fixed64Type), number(rng))
	}
	if f.IsList() && rng.IntN(2) == 0 { // packed
		var packed []byte
		for range rng.IntN(6) {
			packed = protowire.AppendVarint(packed, number(rng))
		}
		return protowire.AppendBytes(protowire.AppendTag(b, n, protowire.BytesType), packed)
	}
	return protowire.AppendVarint(protowire.AppendTag(b, n, protowire.VarintType), number(rng))
}

func number(rng *rand.Rand) uint64 {
	switch rng.IntN(6) {
	case 0:
		return uint64(rng.IntN(4))
	case 1:
		return 1<<63 - uint64(rng.IntN(2))
	case 2:
		return 1<<64 - 1 - uint64(rng.IntN(2))
	case 3:
		return uint64(rng.IntN(1 << 20))
	}
	return rng.Uint64() >> rng.IntN(64)
}

// words are strings with a special meaning somewhere in the API.
var words = []string{
	"", "1", "0", "2", "-1", "18446744073709551615", "w", "c1", "admin", "worker", "name", "{{x}}", "${x}", "../../etc/passwd", "/", "..", "a/b",
	"\x00", "\xff\xfe", "a\nb", "\x1b[2J", "127.0.0.1:1", "x = 1", "sh", "run", "grid", "space",
}

func text(rng *rand.Rand, binary bool) []byte {
	switch {
	case rng.IntN(3) > 0:
		return []byte(words[rng.IntN(len(words))])
	case binary:
		return Noise(rng, rng.IntN(100))
	case rng.IntN(20) == 0:
		return []byte(strings.Repeat("long ", 1+rng.IntN(4000)))
	}
	b := Noise(rng, rng.IntN(20))
	for i := range b {
		b[i] = ' ' + b[i]%95
	}
	return b
}
