// SPDX-License-Identifier: Apache-2.0

package wire

import (
	"log/slog"
	"slices"
	"sync"
	"unicode/utf8"

	"google.golang.org/grpc/encoding"
	_ "google.golang.org/grpc/encoding/proto" // the codec that is wrapped
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/volley-batch/volley/internal/text"
)

// InvalidFields names the fields of a message, at any depth, whose text is no valid UTF-8:
// "spec.inputs.path". Each is named once.
func InvalidFields(m proto.Message) []string {
	var fields []string
	walk(m.ProtoReflect(), "", func(name, s string) string {
		if !slices.Contains(fields, name) {
			fields = append(fields, name)
		}
		return s
	})
	return fields
}

// repaired returns a copy of the message with invalid strings repaired, and the names of their fields. If
// all are valid it returns the message itself and no names.
func repaired(m proto.Message) (proto.Message, []string) {
	fields := InvalidFields(m)
	if len(fields) == 0 {
		return m, nil
	}
	m = proto.Clone(m)
	walk(m.ProtoReflect(), "", func(_, s string) string { return text.Valid(s) })
	return m, fields
}

// walk replaces every string that is not valid UTF-8 with the result of f.
func walk(m protoreflect.Message, at string, f func(name, s string) string) {
	m.Range(func(d protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		name := at + string(d.Name())
		one := func(d protoreflect.FieldDescriptor, v protoreflect.Value) (protoreflect.Value, bool) {
			switch d.Kind() {
			case protoreflect.StringKind:
				if s := v.String(); !utf8.ValidString(s) {
					if fixed := f(name, s); fixed != s {
						return protoreflect.ValueOfString(fixed), true
					}
				}
			case protoreflect.MessageKind, protoreflect.GroupKind:
				walk(v.Message(), name+".", f)
			default:
			}
			return v, false
		}
		switch {
		case d.IsList():
			if k := d.Kind(); k != protoreflect.StringKind && k != protoreflect.MessageKind {
				return true
			}
			l := v.List()
			for i := range l.Len() {
				if x, changed := one(d, l.Get(i)); changed {
					l.Set(i, x)
				}
			}
		case d.IsMap():
			walkMap(d, v.Map(), one)
		default:
			if x, changed := one(d, v); changed {
				m.Set(d, x)
			}
		}
		return true
	})
}

func walkMap(d protoreflect.FieldDescriptor, entries protoreflect.Map, one func(protoreflect.FieldDescriptor, protoreflect.Value) (protoreflect.Value, bool)) {
	type entry struct {
		old, key protoreflect.MapKey
		value    protoreflect.Value
	}
	var changed []entry
	entries.Range(func(k protoreflect.MapKey, v protoreflect.Value) bool {
		key, other := one(d.MapKey(), k.Value())
		value, different := one(d.MapValue(), v)
		if other || different {
			changed = append(changed, entry{k, key.MapKey(), value})
		}
		return true
	})
	for _, e := range changed {
		entries.Clear(e.old)
		entries.Set(e.key, e.value)
	}
}

// Guard repairs messages, and logs each affected field once.
type Guard struct {
	log    *slog.Logger
	logged sync.Map // set of field names
}

// NewGuard returns a guard that logs to log.
func NewGuard(log *slog.Logger) *Guard { return &Guard{log: log} }

// Append appends the encoded message to b.
func (g *Guard) Append(b []byte, m proto.Message) ([]byte, error) {
	out, err := proto.MarshalOptions{}.MarshalAppend(b, m)
	if err == nil {
		return out, nil
	}
	fixed, fields := repaired(m)
	if len(fields) == 0 {
		return b, err
	}
	g.logOnce(m, fields)
	return proto.MarshalOptions{}.MarshalAppend(b, fixed)
}

func (g *Guard) logOnce(m proto.Message, fields []string) {
	for _, f := range fields {
		name := string(m.ProtoReflect().Descriptor().Name()) + "." + f
		if _, known := g.logged.LoadOrStore(name, nil); !known {
			g.log.Error("a message contained invalid UTF-8, which was replaced; this is a bug in Volley, please report it", "field", name)
		}
	}
}

// Codec returns gRPC's protobuf codec with the guard added.
func (g *Guard) Codec() encoding.CodecV2 {
	return codec{encoding.GetCodecV2("proto"), g}
}

type codec struct {
	encoding.CodecV2
	guard *Guard
}

// Marshal implements encoding.CodecV2.
func (c codec) Marshal(v any) (mem.BufferSlice, error) {
	b, err := c.CodecV2.Marshal(v)
	if err == nil {
		return b, nil
	}
	m, ok := v.(proto.Message)
	if !ok {
		return nil, err
	}
	fixed, fields := repaired(m)
	if len(fields) == 0 {
		return nil, err
	}
	c.guard.logOnce(m, fields)
	return c.CodecV2.Marshal(fixed)
}
