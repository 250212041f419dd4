// SPDX-License-Identifier: Apache-2.0

package trialfiles

import (
	"strconv"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/internal/job/reads"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestNotesOfTwoNodesAddUp(t *testing.T) {
	t.Parallel()
	job := Job{Spec: &volleyv1.JobSpec{Space: &volleyv1.Space{Kind: &volleyv1.Space_Sweep{Sweep: &volleyv1.Sweep{}}}}}
	recordOf := func(point string) *volleyv1.Reads {
		trial := StampOfTrial([]byte(point))
		written := Use{Replaced: 1}
		return &volleyv1.Reads{Paths: []*volleyv1.PathUse{
			WriteNote("/s/a.bin", trial, written), WriteNote("/s/best.pt", trial, written), WriteNote("/s/"+point, trial, written),
			StartNote("last.pt", trial, Use{ReadOld: true, Replaced: 1, IsInput: true}),
		}}
	}
	if got := Warnings(job, []*volleyv1.Reads{recordOf("x"), nil, recordOf("x")}); got != nil {
		t.Errorf("two ranks of one point: %v", got)
	}
	records := []*volleyv1.Reads{recordOf("x"), recordOf("y")}
	got := Warnings(job, records)
	if diff := cmp.Diff([]string{
		"several points share /s/best.pt, /s/a.bin, so one can load or overwrite what another has written: " + finding.TrialsShareFile.Remedy,
		"tasks begin with last.pt from before this job, so they may continue an old training in place of their own: " +
			"to leave it out, name it in `outputs`, as in `outputs: [last.pt]`",
	}, finding.Sentences(got)); diff != "" {
		t.Error(diff)
	}
	if !finding.TrialsShareFile.IsIn(got) || !finding.TrialsStartFromSave.IsIn(got) {
		t.Errorf("kinds %v", finding.KindsOf(got))
	}
	if names := reads.ListUsedInPlace(records); len(names) > 0 {
		t.Errorf("a client would look for %q", names)
	}
}

func TestSameBytesDoNotExcuseResuming(t *testing.T) {
	t.Parallel()
	note := WriteNote("/s/last.pt", StampOfTrial(nil), Use{Role: Save, ReadNew: true, Replaced: 1, Rewrite: KeptBytes})
	if note.GetUses() != saved {
		t.Errorf("got %v", note)
	}
}

func TestNotesMakeNoGap(t *testing.T) {
	t.Parallel()
	many := &volleyv1.Reads{}
	for i := range 20_000 {
		many.Paths = append(many.Paths, WriteNote("/s/"+strconv.Itoa(i), StampOfTrial(nil), Use{Replaced: 1}))
	}
	many.Paths = append(many.Paths, &volleyv1.PathUse{Path: "data.csv", Uses: reads.Read})
	if sum := reads.Merge(nil, many); sum.GetGaps() != 0 || reads.FindUse(sum, "data.csv") == nil {
		t.Errorf("gaps %d, and %d paths", sum.GetGaps(), len(sum.GetPaths()))
	}
}
