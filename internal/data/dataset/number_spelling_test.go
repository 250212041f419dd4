// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"strings"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestWarnsOfFormattedNumbers(t *testing.T) {
	t.Parallel()
	for cells, want := range map[string]string{
		"2|1,5|NA": "is text", "950.5|$1,200.50": "is text", "15 %|2 %": "is text", "950|1.200": "decimal point",
		"1.200|0.125": "", "1,5|many": "", "01.02.2024|02.02.2024": "", "2024-01|2024-02": "", "007|-1": "",
	} {
		content := "name;n\na;" + strings.ReplaceAll(cells, "|", "\nb;")
		got := recordsFile(t, files{"a.csv": content}, &volleyv1.Map{Over: "a.csv", Typed: true})
		if !strings.Contains(got, want) || strings.Contains(got, "the column") != (want != "") {
			t.Errorf("%s: got %s, want the warning %q", cells, got, want)
		}
	}
}
