// SPDX-License-Identifier: Apache-2.0

package state

import (
	"slices"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/job/nodefacts"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// TestNodeFactsByTask also reads a snapshot after each entry. The last worker is too old to report facts.
func TestNodeFactsByTask(t *testing.T) {
	t.Parallel()
	s := New()
	apply := func(e *journalv1.Entry) { s = applyAndReread(t, s, e, nil, "") }
	spec := &volleyv1.JobSpec{Name: "j", Provenance: &volleyv1.Provenance{NodeCheck: &volleyv1.NodeCheck{Remote: true}}}
	apply(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: 5, Array: true, Spec: spec}}})
	for i, version := range []string{"1.16", "1.17", "1.16", strings.Repeat("9", maxNodeFactBytes), ""} {
		node, task := "abcde"[i:i+1], []uint64{uint64(i), 1}
		hello := &volleyv1.Hello{NodeId: node, Name: node, Epoch: 1, Capacity: &volleyv1.Resources{CpuMilli: 1000}}
		apply(&journalv1.Entry{Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{Hello: hello}}})
		apply(&journalv1.Entry{Op: &journalv1.Entry_Grant{Grant: &journalv1.Grant{NodeId: node, Job: 1, Attempt: 1, Parallel: 1, Runs: task}}})
		lr := &volleyv1.LeaseReport{LeaseId: uint64(i + 1), Finished: task}
		if version != "" {
			lr.Reads = &volleyv1.Reads{NodeFacts: []*volleyv1.NodeFact{{Kind: nodefacts.Module, Name: "six", Value: version, Text: version}}}
		}
		apply(&journalv1.Entry{Op: &journalv1.Entry_WorkerReport{WorkerReport: &journalv1.WorkerReport{
			NodeId: node, Epoch: 1, Session: s.WorkerByNode(node).Session, Report: &volleyv1.Report{Seq: 1, Leases: []*volleyv1.LeaseReport{lr}},
		}}})
	}
	var got []string
	for task := range uint64(5) {
		for _, f := range NodeFactsOfTask(s, s.Job(1), task) {
			got = append(got, nodefacts.NameNodes(f)+": "+nodefacts.Describe(f))
		}
	}
	if want := []string{"a, c: 1.16", "b: 1.17", "a, c: 1.16", "d: more than a job can record"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	var tasks sharding.Set
	AddResultsOfWorkers(&tasks, s.Job(1), 0, map[uint32]bool{s.WorkerByNode("b").Num: true})
	if tasks.Len() != 1 || !tasks.Contains(1) {
		t.Errorf("the results of b: %v", &tasks)
	}
}
