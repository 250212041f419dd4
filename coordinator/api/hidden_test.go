// SPDX-License-Identifier: Apache-2.0

package api

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/testing/protocmp"

	"github.com/volley-batch/volley/internal/job/fields"
	"github.com/volley-batch/volley/internal/text/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// privateFields are those that strangers must not see, in messages of which they see others.
var privateFields = map[protoreflect.Name]string{
	"JobDetail":    "place s3_login",
	"Job":          "failure companion_error best best_per_value metric definition tags share_identifier bill task_warnings warnings found_kinds",
	"Wait":         "detail key done_bytes total_bytes",
	"Child":        "files stopped params output metric score_group score_step workdir saved record_name record_task param_types part_rows",
	"Attempt":      "warnings found_kinds reason workdir no_workdir address",
	"FailureGroup": "reason",
	"WorkSummary":  "warnings gpu",
}

// TestEveryFieldIsClassified fails for a new field of a job until somebody has decided who sees it. It
// also sets each field by itself, and checks that redact keeps it or not.
func TestEveryFieldIsClassified(t *testing.T) {
	t.Parallel()
	seen := map[protoreflect.Name]bool{}
	var walk func(m protoreflect.Message)
	walk = func(m protoreflect.Message) {
		d := m.Descriptor()
		if seen[d.Name()] {
			return
		}
		seen[d.Name()] = true
		private := strings.Fields(privateFields[d.Name()])
		for i := range d.Fields().Len() {
			f := d.Fields().Get(i)
			if _, inSpec := fields.IsPublic(f); !inSpec && isPublic(f) == slices.Contains(private, string(f.Name())) {
				t.Errorf("%s must be in either publicFields or privateFields", f.FullName())
			}
			one := m.New()
			inner := setField(one, f)
			if kept := redactMessage(one).Has(f); kept != isPublic(f) {
				t.Errorf("%s is kept: %t", f.FullName(), kept)
			}
			if inner != nil && isPublic(f) {
				walk(inner)
			}
		}
		for _, name := range publicFields[d.Name()] {
			if name != everyField[0] && d.Fields().ByName(name) == nil {
				t.Errorf("%s has no field %s", d.Name(), name)
			}
		}
	}
	walk((&volleyv1.JobDetail{}).ProtoReflect())
	walk((&volleyv1.FailureGroup{}).ProtoReflect())
	walk((&volleyv1.Event{}).ProtoReflect())
	for name := range publicFields {
		if !seen[name] {
			t.Errorf("publicFields has %s, which is in no response", name)
		}
	}
}

// setField gives a field some value, and returns that if it is a message.
func setField(m protoreflect.Message, f protoreflect.FieldDescriptor) protoreflect.Message {
	if f.IsList() {
		list := m.Mutable(f).List()
		list.Append(list.NewElement())
		if f.Message() != nil {
			return list.Get(0).Message()
		}
		return nil
	}
	var v any
	switch f.Default().Interface().(type) {
	case string:
		v = why.Exited
	case []byte:
		v = []byte{1}
	case bool:
		v = true
	case int32:
		v = int32(1)
	case int64:
		v = int64(1)
	case uint32:
		v = uint32(1)
	case uint64:
		v = uint64(1)
	case float64:
		v = 1.0
	case protoreflect.EnumNumber:
		v = protoreflect.EnumNumber(1)
	default:
		return m.Mutable(f).Message()
	}
	m.Set(f, protoreflect.ValueOf(v))
	return nil
}

func TestRedactFailures(t *testing.T) {
	t.Parallel()
	one := int32(1)
	got := redactFailures([]*volleyv1.FailureGroup{
		{Count: 4, StatusReason: why.Host("w1")},
		{Count: 3, StatusReason: why.Exited, Reason: "no such key: abc", ExitCode: &one, Examples: []uint64{7}},
		{Count: 2, StatusReason: why.Exited, Reason: "no such key: def", ExitCode: &one, Examples: []uint64{9}},
		{Count: 1, StatusReason: "the key abc has leaked"},
	})
	want := []*volleyv1.FailureGroup{
		{Count: 5, StatusReason: why.Exited, ExitCode: &one, Examples: []uint64{7}},
		{Count: 4, StatusReason: why.Host("w1")},
		{Count: 1},
	}
	if diff := cmp.Diff(want, got, protocmp.Transform()); diff != "" {
		t.Error(diff)
	}
}
