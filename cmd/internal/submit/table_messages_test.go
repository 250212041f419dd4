// SPDX-License-Identifier: Apache-2.0

package submit

import (
	"testing"

	"github.com/volley-batch/volley/internal/data/tablefolder"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/findingtest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestOnlyRowsOfAnotherSourceAreALoss(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		history    *tablefolder.History
		adds, want bool
	}{
		"records are not known": {},
		"the same records":      {history: &tablefolder.History{}},
		"some were removed":     {history: &tablefolder.History{OfOtherRecords: 9}},
		"none is left":          {history: &tablefolder.History{OfOtherRecords: 10}, want: true},
		"another source":        {history: &tablefolder.History{OfOtherRecords: 1, HasRowsOfOtherSource: true}, want: true},
		"it adds":               {history: &tablefolder.History{OfOtherRecords: 10, HasRowsOfOtherSource: true}, adds: true},
	} {
		if got := losesOtherRows(&volleyv1.ResultTable{Adds: tt.adds}, tt.history, 10); got != tt.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

func TestWarningsOfKeptRows(t *testing.T) {
	t.Parallel()
	spec := &volleyv1.JobSpec{Space: &volleyv1.Space{Kind: &volleyv1.Space_Map{Map: &volleyv1.Map{IndexColumn: "i"}}}}
	for kind, history := range map[*finding.Kind]*tablefolder.History{
		finding.TablePartsChanged:  {HasCopiedRows: true},
		finding.TableKeyAmbiguous:  {StayingRows: 1},
		finding.TableMixesVersions: {OfOtherProgram: 1},
		finding.TableMixesKeys:     {WithOtherKey: 1},
	} {
		findingtest.WantKind(t, kind, warnOfTable(spec, history)...)
	}
	findingtest.WantKind(t, finding.TablePartsChanged, warnOfTable(spec, &tablefolder.History{HasResurfacedRows: true, HasDoubledRows: true})...)
	if warnings := warnOfTable(spec, &tablefolder.History{HasResurfacedRows: true}); len(warnings) > 0 {
		t.Errorf("after an interrupted run: %v", warnings)
	}
}
