// SPDX-License-Identifier: Apache-2.0

package reuse

import (
	"testing"

	"github.com/volley-batch/volley/internal/job/nodefacts"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

type factList = []*volleyv1.NodeFact

func differingFact(kind volleyv1.NodeFactKind, name, value string, workers ...uint32) *volleyv1.NodeFact {
	return &volleyv1.NodeFact{Kind: kind, Name: name, Value: value, Differs: true, Workers: workers}
}

// inPool is a job on the workers 1 and 2 of a pool. Its submitter has six 1.17 and /data, and lacks /scratch.
func inPool(id uint64, pool, setup string, facts ...*volleyv1.NodeFact) *Job {
	j := ran(id, int64(id)*100)
	j.Spec.Placement, j.Setups = &volleyv1.Placement{Pool: pool}, []string{setup}
	j.Spec.Provenance.NodeCheck = &volleyv1.NodeCheck{Remote: pool != "", Submitter: factList{
		{Kind: nodefacts.Module, Name: "six", Value: "1.17"}, {Kind: nodefacts.Path, Name: "/data", Value: "new"}, {Kind: nodefacts.Path, Name: "/scratch"},
	}}
	j.NodeFacts = append(factList{
		{Kind: nodefacts.Setup, Value: setup, Text: "export KEY=abc", Workers: []uint32{1, 2}}, {Kind: nodefacts.Python, Name: "/bin/python3", Value: "3.11", Workers: []uint32{1, 2}},
	}, facts...)
	return j
}

func TestResultsCountWhereTheirFactsHold(t *testing.T) {
	t.Parallel()
	six := func(version string, workers ...uint32) *volleyv1.NodeFact {
		return differingFact(nodefacts.Module, "six", version, workers...)
	}
	oldCopy, scratch := differingFact(nodefacts.Path, "/data", "old", 1, 2), differingFact(nodefacts.Path, "/scratch", "a", 1, 2)
	written := differingFact(nodefacts.Path, "/scratch", "a", 2)
	written.CreatedAt = 115 * second
	for name, tt := range map[string]struct {
		had, probed factList
		pool, setup string
		same, probe bool
		stale       int
	}{
		"nodes like the submitter":       {same: true},
		"another setup":                  {had: factList{scratch}, pool: "lab", setup: "b"},
		"an old package, here":           {had: factList{six("1.16", 1, 2)}},
		"an old package on one node":     {had: factList{six("1.16", 2)}, same: true, stale: 1},
		"the submitter has it by now":    {had: factList{six("1.17", 1, 2)}, same: true},
		"an old package, there":          {had: factList{six("1.16", 1, 2)}, pool: "lab", same: true, probe: true},
		"an old package, in other pools": {had: factList{six("1.16", 1, 2)}, pool: "cloud", probe: true},
		"an upgrade there":               {had: factList{six("1.16", 1, 2)}, probed: factList{six("1.18")}, pool: "lab"},
		"unlike nodes, unchanged":        {had: factList{six("1.15", 1), six("1.16", 2)}, probed: factList{six("1.15")}, pool: "lab", same: true},
		"an old copy, here":              {had: factList{oldCopy}},
		"an old copy, there":             {had: factList{oldCopy}, pool: "lab", probe: true},
		"the same old copy":              {had: factList{oldCopy}, probed: factList{oldCopy}, pool: "lab", same: true},
		"data of the nodes, changed":     {had: factList{scratch}, probed: factList{differingFact(nodefacts.Path, "/scratch", "b")}, pool: "lab"},
		"what tasks have written":        {had: factList{{Kind: nodefacts.Path, Name: "/scratch"}, written}, pool: "lab", same: true},
		"facts without room":             {had: factList{{Differs: true, Workers: []uint32{1, 2}}}},
	} {
		now := inPool(2, tt.pool, tt.setup, tt.probed...)
		if tt.probed != nil {
			now.Spec.Provenance.NodeCheck.Probed = now.NodeFacts
		}
		v := Compare(now, []*Job{inPool(1, "lab", "", tt.had...)})[0]
		if v.Same != tt.same || (v.NeedsProbe != "") != tt.probe || len(v.StaleWorkers) != tt.stale || (v.NodeChange == "") != (tt.same && tt.stale == 0) {
			t.Errorf("%s: %+v", name, v)
		}
	}
}

// A job that has only reused results does not make them count in more places. That holds for those of a release too,
// which have no facts and count for the first setup that they meet.
func TestReusedResultsKeepTheirSetup(t *testing.T) {
	t.Parallel()
	for _, first := range []*Job{inPool(1, "lab", "a"), ran(1, 100)} {
		next := reused(inPool(2, "lab", "a"))
		inherited := InheritNodeFacts([]*Job{first}, Compare(next, []*Job{first}))
		if len(inherited) == 0 || inherited[0].GetText() != "" {
			t.Fatalf("inherited %v", inherited)
		}
		next.NodeFacts, next.Spec.Provenance.NodeCheck.Inherited = nil, inherited
		for setup, counts := range map[string]bool{"a": true, "b": false} {
			if v := Compare(inPool(3, "lab", setup), []*Job{next, first}); v[0].OwnResultsOnly == counts || v[1].Same != counts {
				t.Errorf("setup %s: %+v", setup, v)
			}
		}
	}
}
