// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/volley-batch/volley/coordinator/journal"
	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// dropFindingsIfUnreadable leaves only the sentences of findings in an entry while some coordinator is older. Nobody has
// asked for findings, so they must not get it refused. Rules that make errors stay: a job must not succeed without them.
func dropFindingsIfUnreadable(j journal.Journal, e *journalv1.Entry) {
	if report := e.GetWorkerReport(); report != nil {
		if state.HasFindings(report) && mayWrite(j, state.FormatFindings) != nil {
			state.DropFindings(report)
		}
		return
	}
	if e.GetGrant() != nil || mayWrite(j, state.FormatFindings) == nil || state.FormatOf(e) < state.FormatFindings {
		return
	}
	if older := proto.CloneOf(e); clearFindings(older.ProtoReflect()) > 0 {
		e.Op = older.GetOp()
	}
}

// clearFindings walks a message, since entries have specs in many places, and counts the fields that it has cleared.
func clearFindings(m protoreflect.Message) (cleared int) {
	for field, value := range m.Range {
		switch {
		case field.Message() == nil, field.IsMap():
		case isOnlyShown(field, value):
			m.Clear(field)
			cleared++
		case field.IsList():
			for i := range value.List().Len() {
				cleared += clearFindings(value.List().Get(i).Message())
			}
		default:
			cleared += clearFindings(value.Message())
		}
	}
	return cleared
}

func isOnlyShown(field protoreflect.FieldDescriptor, value protoreflect.Value) bool {
	if field.IsList() {
		return field.Message().FullName() == "volley.v1.Finding"
	}
	rules, areRules := value.Message().Interface().(*volleyv1.WarningRules)
	return areRules && len(rules.GetError()) == 0
}
