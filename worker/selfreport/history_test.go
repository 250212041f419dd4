// SPDX-License-Identifier: Apache-2.0

package selfreport

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// The next agent finds the history in a file of lines that was compacted.
func TestHistoryOfLines(t *testing.T) {
	t.Parallel()
	var first, next Report
	for _, tt := range []struct {
		line string
		ok   bool
	}{
		{`{"step": 2.0, "metrics": {"eval": {"loss": 3}, "phase": "warm"}}`, true},
		{`{"metrics": {"eval": {"loss": NaN}}, "step": 4}`, false},
		{`{"metrics": {"eval": {"loss": 8}}, "step": "last"}`, false},
		{`{"step": 9}`, false},
	} {
		if err := first.MergeLine([]byte(tt.line)); (err == nil) != tt.ok {
			t.Errorf("%s: %v", tt.line, err)
		}
	}
	path := filepath.Join(t.TempDir(), "lines")
	if err := os.WriteFile(path, slices.Concat(first.AsLine(), first.HistoryLine(), []byte(`{"metrics": {"eval": {"loss": 1}}}`+"\n")), 0o600); err != nil {
		t.Fatal(err)
	}
	next.MergeLineFile(path)
	if all := next.History.Series(); len(all) != 1 || fmt.Sprint(all[0].Name, all[0].Steps, all[0].Values) != "eval.loss[2 4 5] [3 NaN 1]" {
		t.Error(all)
	}
}
