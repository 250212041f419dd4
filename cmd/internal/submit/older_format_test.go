// SPDX-License-Identifier: Apache-2.0

package submit

import (
	"slices"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/job/shellenv"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/findingtest"
)

func TestDefaultsYieldToAnOlderCluster(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("LR", "1")
	text := "edition: 2027\nrun: echo $LR\nmultiNode: {nodes: 2}\nwarnings: {unnamed: error}"
	j, err := new(Loader).Load(t.Context(), Options{File: "-", Input: strings.NewReader(text)})
	if err != nil {
		t.Fatal(err)
	}
	defer j.Close()
	dropNewDefaults(j, 9)
	findingtest.WantKind(t, finding.OlderCluster, j.Findings...)
	areLeft := []bool{j.GetsShell, len(shellenv.ListCounted(j.Spec)) > 0, j.Spec.GetAutoLoginEnv(), j.Spec.GetMultiNode().GetShareFiles()}
	if slices.Contains(areLeft, true) || !slices.Equal(j.Spec.GetWarningRules().GetError(), []string{"unnamed"}) {
		t.Errorf("want only the file's own rule, got %v", j.Spec)
	}
	j.AddWarnings(finding.OtherRowsDropped.New("table", "rows are dropped"))
	if RefuseErrors(j.Findings) == nil {
		t.Error("the client no longer refuses what it finds itself")
	}
}
