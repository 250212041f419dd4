// SPDX-License-Identifier: Apache-2.0

package main

import (
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/job/jobfile"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestTokenNameMismatch: the detail decides whatever the text is, and the text for an older coordinator.
func TestTokenNameMismatch(t *testing.T) {
	t.Parallel()
	typed, err := status.New(codes.PermissionDenied, "reworded").WithDetails(&volleyv1.TokenNameMismatch{Name: "ann"})
	if err != nil {
		t.Fatal(err)
	}
	for s, want := range map[*status.Status]bool{
		typed: true,
		status.New(codes.PermissionDenied, `the token is for the name "ann", not "root"`): true,
		status.New(codes.PermissionDenied, "the token is for the role worker"):            false,
	} {
		if got := isTokenNameMismatch(&client.Error{Kind: client.Refused, Msg: s.Message(), Err: s.Err()}); got != want {
			t.Errorf("%s: got %v", s.Message(), got)
		}
	}
}

func TestIgnoreHint(t *testing.T) {
	t.Parallel()
	const hint = "if tasks do not read out.csv, name it in .volleyignore"
	file := &jobfile.Loaded{Inputs: []jobfile.InputFile{{Name: "train.py"}, {Name: "out.csv", Incidental: true}, {Name: "val.bin", Incidental: true}}}
	file.Spec = &volleyv1.JobSpec{Inputs: []*volleyv1.Input{{Path: "val.bin", Role: volleyv1.InputRole_INPUT_ROLE_EXTRA}}}
	for plan, want := range map[*volleyv1.PlanJobResponse]string{
		{NewInputs: []string{"val.bin"}}:                                "",
		{NewInputs: []string{"out.csv"}, Reasons: []string{"reworded"}}: hint,
		{Reasons: []string{"out.csv is a new input since job 1"}}:       hint,
		{Reasons: []string{"out.csv changed since job 1"}}:              "",
		{NewInputs: []string{"train.py"}}:                               "",
	} {
		if got := ignoreHint(file, plan); got != want {
			t.Errorf("%v: got %q, want %q", plan, got, want)
		}
	}
}
