// SPDX-License-Identifier: Apache-2.0

package tasklog

import (
	"strings"
	"testing"
)

func TestDeletedLogsAreOneLine(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	ReportDeleted(&out, 0)
	ReportDeleted(&out, 2)
	if strings.Count(out.String(), " is gone") != 1 {
		t.Errorf("got %q", out.String())
	}
}
