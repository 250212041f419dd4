// SPDX-License-Identifier: Apache-2.0

package state

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/job/definition"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func registerDefinition(name string) *journalv1.Entry {
	return &journalv1.Entry{Op: &journalv1.Entry_DefinitionRegister{DefinitionRegister: &volleyv1.Definition{Name: name, Spec: &volleyv1.JobSpec{Run: "true"}}}}
}

func deregisterDefinition(id string, atMS int64) *journalv1.Entry {
	return &journalv1.Entry{TimeMs: atMS, Op: &journalv1.Entry_DefinitionDeregister{DefinitionDeregister: id}}
}

func purgeDefinitions(count uint32) *journalv1.Entry {
	return &journalv1.Entry{Op: &journalv1.Entry_DefinitionsPurge{DefinitionsPurge: count}}
}

// definitionIDs has the inactive ones in parentheses.
func definitionIDs(s *State) string {
	var ids []string
	for d := range s.Definitions().Ascending(nil, "", 0) {
		if ids = append(ids, definition.ID(d)); d.GetDeregisteredAt() != 0 {
			ids[len(ids)-1] = "(" + definition.ID(d) + ")"
		}
	}
	return strings.Join(ids, " ")
}

func TestDefinitions(t *testing.T) {
	t.Parallel()
	s := New()
	for _, step := range []struct {
		entry *journalv1.Entry
		err   error
		want  string
	}{
		{registerDefinition("b"), nil, "b:1"},
		{registerDefinition("a"), nil, "a:1 b:1"},
		{registerDefinition("b"), nil, "a:1 b:1 b:2"},
		{registerDefinition(""), ErrInvalid, "a:1 b:1 b:2"},
		{registerDefinition("c:1"), ErrInvalid, "a:1 b:1 b:2"},
		{deregisterDefinition("b", 1), ErrNotFound, "a:1 b:1 b:2"},
		{deregisterDefinition("b:2", 1), nil, "a:1 b:1 (b:2)"},
		{deregisterDefinition("a:1", 2), nil, "(a:1) b:1 (b:2)"},
		{deregisterDefinition("b:2", 3), nil, "(a:1) b:1 (b:2)"},
		{purgeDefinitions(3), ErrConflict, "(a:1) b:1 (b:2)"},
		{purgeDefinitions(1), nil, "(a:1) b:1"},
		{registerDefinition("b"), nil, "(a:1) b:1 b:3"},
		{purgeDefinitions(1), nil, "b:1 b:3"},
		{registerDefinition("a"), nil, "a:1 b:1 b:3"},
	} {
		s = applyAndReread(t, s, step.entry, step.err, "")
		if got := definitionIDs(s); got != step.want || s.Format() != 7 {
			t.Fatalf("after %v: %s in format %d, want %s", step.entry, got, s.Format(), step.want)
		}
	}
}

func tagsChange(kind volleyv1.ResourceKind, name, add string, remove ...string) *journalv1.Entry {
	op := &volleyv1.ChangeTagsRequest{Kind: kind, Name: name, RemoveKeys: remove}
	for key := range strings.FieldsSeq(add) {
		op.Add = append(op.Add, &volleyv1.Tag{Key: key})
	}
	return &journalv1.Entry{Op: &journalv1.Entry_TagsChange{TagsChange: op}}
}

func TestTagsOfEveryKind(t *testing.T) {
	t.Parallel()
	const policy = volleyv1.ResourceKind_RESOURCE_KIND_SCHEDULING_POLICY
	job := submitAs("ann", "", "")
	job.GetSubmit().GetSpec().Tags = []*volleyv1.Tag{{Key: "b"}}
	s := New()
	for _, e := range []*journalv1.Entry{
		job, submitAs("ann", "", ""), registerDefinition("d"),
		{Op: &journalv1.Entry_LimitPut{LimitPut: &journalv1.LimitPut{Limit: &volleyv1.Limit{Name: "l", Concurrency: 1}}}},
		{Op: &journalv1.Entry_AwsRecordPut{AwsRecordPut: &volleyv1.AwsRecord{Kind: policy, Name: "p", Json: "{}"}}},
	} {
		s = applyAndReread(t, s, e, nil, "")
	}
	for kind, name := range map[volleyv1.ResourceKind]string{
		volleyv1.ResourceKind_RESOURCE_KIND_JOB: "1", volleyv1.ResourceKind_RESOURCE_KIND_DEFINITION: "d:1", volleyv1.ResourceKind_RESOURCE_KIND_QUEUE: "default",
		volleyv1.ResourceKind_RESOURCE_KIND_POOL: BuiltInPool, volleyv1.ResourceKind_RESOURCE_KIND_LIMIT: "l", policy: "p",
	} {
		change := func(want, add string, remove ...string) {
			t.Helper()
			frozen, before := s.Freeze(), write(t, s.Freeze())
			s = applyAndReread(t, s, tagsChange(kind, name, add, remove...), nil, "")
			list, err := TagsOf(s, kind, name)
			got := ""
			for _, tag := range list {
				got += tag.GetKey()
			}
			if got != want || err != nil || !bytes.Equal(write(t, frozen), before) {
				t.Errorf("%s has %q, %v; want %q, and no change in an earlier snapshot", kind, got, err, want)
			}
		}
		change("abc", "c b a")
		change("", "", "a", "b", "c")
		s = applyAndReread(t, s, tagsChange(kind, "9", "a"), ErrNotFound, `"9"`)
		s = applyAndReread(t, s, tagsChange(kind, name, "a a"), ErrInvalid, "twice")
	}
	s = applyAndReread(t, s, tagsChange(0, "1", "a"), ErrInvalid, "kind")
	if nodes := s.Pools().Get(BuiltInPool).Settings().GetNodes(); len(nodes) != 1 || nodes[0] != "*" {
		t.Errorf("the built-in pool has the nodes %q", nodes)
	}
}

// BenchmarkDefinitionPerJob does what Snakemake does for each job, and a snapshot's part in the engine's goroutine.
func BenchmarkDefinitionPerJob(b *testing.B) {
	for _, kept := range []int{100, 100_000} {
		b.Run(fmt.Sprintf("definitions=%d", kept), func(b *testing.B) {
			s := New()
			apply := func(e *journalv1.Entry) {
				if _, _, err := s.Apply(e); err != nil {
					b.Fatal(err)
				}
			}
			for i := range kept {
				apply(registerDefinition(fmt.Sprint("job-", i)))
			}
			b.ReportAllocs()
			for b.Loop() {
				apply(registerDefinition("job-5x"))
				apply(deregisterDefinition("job-5x:1", 1))
				apply(purgeDefinitions(1))
				s.Freeze()
			}
		})
	}
}
