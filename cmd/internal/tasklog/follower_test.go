// SPDX-License-Identifier: Apache-2.0

package tasklog

import (
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/text/finding"
)

func TestDeletedLogsAreOneWarning(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	WarnDeleted(&out, 0)
	WarnDeleted(&out, 2)
	if strings.Count(out.String(), finding.ReusedLogDeleted.Name) != 1 {
		t.Errorf("got %q", out.String())
	}
}
