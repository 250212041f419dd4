// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/internal/request"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
)

// updateFields names the fields of a setting that a request changes. Empty: all.
type updateFields []string

// parseUpdateFields checks the update_fields of a request for a setting like m, whose fixed fields cannot be named.
func parseUpdateFields(m proto.Message, names []string, fixed ...string) (updateFields, error) {
	var known []string
	for fields, i := m.ProtoReflect().Descriptor().Fields(), 0; i < fields.Len(); i++ {
		if name := string(fields.Get(i).Name()); !slices.Contains(fixed, name) {
			known = append(known, name)
		}
	}
	for i, name := range names {
		if !slices.Contains(known, name) {
			return nil, request.Invalid("update_fields[%d] %q: want one of %s", i, request.Clip(name), strings.Join(known, ", "))
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(names))), nil
}

// keepOthers gives m the values that old has in all other fields. old may be a nil pointer.
func (u updateFields) keepOthers(m, old proto.Message) {
	if len(u) == 0 {
		return
	}
	to, from := m.ProtoReflect(), proto.Clone(old).ProtoReflect()
	for fields, i := to.Descriptor().Fields(), 0; i < fields.Len(); i++ {
		if f := fields.Get(i); !slices.Contains(u, string(f.Name())) {
			copyField(to, from, f)
		}
	}
}

func copyField(to, from protoreflect.Message, f protoreflect.FieldDescriptor) {
	if from.Has(f) {
		to.Set(f, from.Get(f))
	} else {
		to.Clear(f)
	}
}

// doWithViews journals an entry that its views complete from the state, so that nothing changes in between.
func doWithViews(ctx context.Context, eng Engine, e *journalv1.Entry, v engine.Views) error {
	return eng.DoAll(ctx, []engine.Command{{Entry: e, Views: v}})[0].Err
}
