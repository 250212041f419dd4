// SPDX-License-Identifier: Apache-2.0

package trialfiles

import (
	"fmt"
	"slices"
	"strconv"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

var sweep = &volleyv1.JobSpec{Space: &volleyv1.Space{Kind: &volleyv1.Space_Sweep{Sweep: &volleyv1.Sweep{}}}}

func TestVerdicts(t *testing.T) {
	t.Parallel()
	type use = volleyv1.SharedFileUse
	const shared = "trials-share-file"
	const old = "trials-start-from-save"
	for name, tt := range map[string]struct {
		uses             []*use
		inSweep, inArray []string
	}{
		"overwritten and loaded": {
			uses:    []*use{{BeganMs: 100, EndedMs: 500, Saves: true, LoadedMeanwhileMs: 300}, {BeganMs: 200, EndedMs: 600, Saves: true}},
			inSweep: []string{"0 " + shared}, inArray: []string{"0 " + shared},
		},
		"loaded before the other began": {
			uses: []*use{{BeganMs: 100, EndedMs: 500, Saves: true, LoadedMeanwhileMs: 150}, {BeganMs: 400, EndedMs: 900, Saves: true, LoadedMeanwhileMs: 800}},
		},
		"in turn, with a coarse clock": {
			uses: []*use{{BeganMs: 100, EndedMs: 500, Saves: true, LoadedMeanwhileMs: 499}, {BeganMs: 500, EndedMs: 900, Saves: true, LoadedMeanwhileMs: 498}},
		},
		"on two disks": {
			uses: []*use{{Host: "a", BeganMs: 100, EndedMs: 500, Saves: true, LoadedMeanwhileMs: 300}, {Host: "b", BeganMs: 100, EndedMs: 500, Saves: true}},
		},
		"the second goes on from the first": {
			uses:    []*use{{BeganMs: 100, EndedMs: 500, Saves: true}, {BeganMs: 600, EndedMs: 900, Saves: true, Resumes: true, LoadedEarlierMs: 400}},
			inSweep: []string{"1 " + shared},
		},
		"both go on from a run by hand": {
			uses: []*use{
				{BeganMs: 100, EndedMs: 500, Saves: true, Resumes: true, LoadedEarlierMs: 5},
				{BeganMs: 600, EndedMs: 900, Saves: true, Resumes: true, LoadedEarlierMs: 400},
			},
			inSweep: []string{"0 " + old, "1 " + shared},
		},
		"both have a copy of it": {
			uses:    []*use{{Path: "last.pt", BeganMs: 100, EndedMs: 500, Resumes: true}, {Path: "last.pt", BeganMs: 600, EndedMs: 900, Resumes: true}},
			inSweep: []string{"0 " + old, "1 " + old}, inArray: []string{"0 " + old, "1 " + old},
		},
		"one has downloaded it": {
			uses: []*use{{BeganMs: 100, EndedMs: 500, Fills: true, LoadedMeanwhileMs: 300}, {BeganMs: 100, EndedMs: 600, Saves: true, LoadedMeanwhileMs: 300}},
		},
		"a model that both only load": {
			uses: []*use{{BeganMs: 100, EndedMs: 500, LoadedEarlierMs: 5}, {BeganMs: 100, EndedMs: 500, LoadedEarlierMs: 5}},
		},
	} {
		for spec, want := range map[*volleyv1.JobSpec][]string{sweep: tt.inSweep, {}: tt.inArray} {
			judge := NewJudge(spec)
			ofOneTrial := NewJudge(spec)
			var got []string
			for i, u := range tt.uses {
				if u.GetPath() == "" {
					u.Path = "/scratch/best.pt"
				}
				for _, v := range judge.Add(Attempt{Trial: uint64(i)}, u) {
					got = append(got, fmt.Sprint(v.Trial, " ", v.Finding.GetKind()))
				}
				if verdicts := ofOneTrial.Add(Attempt{Index: uint64(i)}, u); verdicts != nil {
					t.Errorf("%s: the ranks of one trial get %v", name, verdicts)
				}
			}
			if !slices.Equal(got, want) {
				t.Errorf("%s, in a sweep %t: got %q, want %q", name, spec == sweep, got, want)
			}
		}
	}
}

func TestMemoryOfJudgeIsBounded(t *testing.T) {
	t.Parallel()
	judge := NewJudge(sweep)
	for i := range uint64(maxFiles + 10) {
		judge.Add(Attempt{Trial: i}, &volleyv1.SharedFileUse{Path: "/model.pt", LoadedEarlierMs: 1})
		judge.Add(Attempt{Trial: i}, &volleyv1.SharedFileUse{Path: "/" + strconv.FormatUint(i, 10), Saves: true})
	}
	if uses := judge.uses[filePlace{path: "/model.pt"}]; len(judge.uses) != maxFiles || len(uses) != maxUsesOfFile {
		t.Errorf("%d files, and %d uses of one", len(judge.uses), len(uses))
	}
}
