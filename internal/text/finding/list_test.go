// SPDX-License-Identifier: Apache-2.0

package finding

import (
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/testing/protocmp"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestGroupByKind(t *testing.T) {
	t.Parallel()
	list := []*volleyv1.Finding{
		{Kind: "slow", Severity: Info},
		{Kind: "odd", Severity: Warning, Subject: "a", Tasks: 1, Examples: []uint64{7}},
		nil,
		{Kind: "late", Severity: Warning},
		{Kind: "odd", Severity: Warning, Subject: "b"},
		{Kind: "odd", Severity: Warning, Subject: "a", Tasks: 2, Examples: []uint64{3, 9}},
		{Kind: "lost", Severity: Critical},
	}
	want := []*volleyv1.Finding{list[6], {Kind: "odd", Severity: Warning, Subject: "a", Tasks: 3, Examples: []uint64{3, 7, 9}}, list[4], list[3], list[0]}
	if diff := cmp.Diff(want, GroupByKind(list), protocmp.Transform()); diff != "" {
		t.Error(diff)
	}
	if list[1].GetTasks() != 1 {
		t.Error("the caller's finding was changed")
	}
}

func TestSpecStoresABoundedListWithoutSourceLines(t *testing.T) {
	t.Parallel()
	spec := &volleyv1.JobSpec{}
	for i := range MaxPerKind + 5 {
		f := Unnamed.New(strconv.Itoa(i), "Latin-1: \xe9"+strings.Repeat("x", 2*MaxTextBytes))
		f.Position = &volleyv1.FilePosition{Line: 1, Source: "password"}
		AddToSpec(spec, f)
	}
	if got := spec.GetFindings(); len(got) != MaxPerKind || got[MaxPerKind-1].GetOmitted() != 5 {
		t.Fatalf("got %d findings, want %d and 5 omitted", len(got), MaxPerKind)
	}
	stored, err := proto.Marshal(spec)
	if err != nil || strings.Contains(string(stored), "password") || len(stored) > (MaxPerKind+1)*MaxTextBytes {
		t.Errorf("stored %d bytes: %v", len(stored), err)
	}
}
