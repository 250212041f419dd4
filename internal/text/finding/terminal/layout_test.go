// SPDX-License-Identifier: Apache-2.0

package terminal

import (
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestStepsShareALine(t *testing.T) {
	t.Parallel()
	got := Layout{Job: "3"}.Lines([]*volleyv1.Finding{
		{Kind: "k", Text: "cut", Step: "a"}, {Kind: "k", Text: "cut", Step: "b", Tasks: 2}, {Kind: "k", Text: "cut", Step: "c"},
	})
	if want := "warning: job 3: step a, c: cut [k]\nwarning: job 3: step b: 2 tasks: cut [k]\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
