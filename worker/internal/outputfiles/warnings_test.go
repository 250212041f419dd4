// SPDX-License-Identifier: Apache-2.0

package outputfiles

import (
	"context"
	"testing"

	"github.com/volley-batch/volley/internal/job/outputpaths"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/findingtest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestWarningsOfANodePart(t *testing.T) {
	t.Parallel()
	templates, err := outputpaths.Parse(&volleyv1.JobSpec{Outputs: &volleyv1.Outputs{Files: []string{"model"}, To: t.TempDir()}})
	if err != nil {
		t.Fatal(err)
	}
	paths, _ := templates.Expand(outputpaths.Values{})
	for isMain, kind := range map[bool]*finding.Kind{true: finding.OutputsNotCopied, false: finding.NodeOutputsMissing} {
		dir := &Dir{Top: t.TempDir(), User: func() User { return User{} }}
		makeSparseFile(t, dir.Top+"/model.tmp", 1)
		s := &Saver{Put: func(context.Context, []File) error { return nil }}
		if _, err := SaveNodePart(t.Context(), s, dir, paths, isMain); err != nil {
			t.Fatal(err)
		}
		findingtest.WantKind(t, kind, s.Warning())
	}
}
