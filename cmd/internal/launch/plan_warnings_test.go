// SPDX-License-Identifier: Apache-2.0

package launch

import (
	"testing"

	"github.com/volley-batch/volley/internal/job/jobfile"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestIncidentalInputIsNamed(t *testing.T) {
	t.Parallel()
	const hint = "if tasks do not read out.csv, name it in .volleyignore"
	file := &jobfile.Loaded{Inputs: []jobfile.InputFile{{Name: "train.py"}, {Name: "out.csv", Incidental: true}, {Name: "val.bin", Incidental: true}}}
	file.Spec = &volleyv1.JobSpec{Inputs: []*volleyv1.Input{{Path: "val.bin", Role: volleyv1.InputRole_INPUT_ROLE_EXTRA}}}
	for plan, want := range map[*volleyv1.PlanJobResponse]string{
		{NewInputs: []string{"val.bin"}}:                                "",
		{NewInputs: []string{"out.csv"}, Reasons: []string{"reworded"}}: hint,
		{Reasons: []string{"out.csv changed since job 1"}}:              "",
		{NewInputs: []string{"train.py"}}:                               "",
	} {
		plan.Changed = 1
		if got := warnOfIncidentalInput(file, plan).GetText(); got != want {
			t.Errorf("%v: got %q, want %q", plan, got, want)
		}
	}
}

func TestGuessNeedlessRepeat(t *testing.T) {
	t.Parallel()
	file := &jobfile.Loaded{Watched: []jobfile.WatchedPath{{Name: "runs", Folder: true, Why: "named in config.yaml"}, {Name: "images", Folder: true}}}
	for plan, want := range map[*volleyv1.PlanJobResponse]*finding.Kind{
		{ChangedPaths: []string{"runs"}}:                             finding.NeedlessRepeat,
		{ChangedPaths: []string{"runs"}, Hints: []string{"a doubt"}}: nil,
		{ChangedPaths: []string{"images"}}:                           nil,
	} {
		plan.Changed = 1
		if got := guessNeedlessRepeat(file, plan); finding.KindNamed(got.GetKind()) != want {
			t.Errorf("%v: got %v", plan, got)
		}
	}
}
