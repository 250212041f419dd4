// SPDX-License-Identifier: Apache-2.0

package awsstack

import (
	"strings"
	"testing"
)

// TestDifferencesInOddKeys: users choose the keys of maps, and a compute environment keeps members that are unknown.
func TestDifferencesInOddKeys(t *testing.T) {
	t.Parallel()
	live := object{"extra": object{"": "x", "é": "x"}, "metadata": object{"labels": object{"app.kind.": "a"}}}
	const want = "Extra., Extra.é, Metadata.Labels.app.kind."
	if got := strings.Join(describeDifferences(findDifferences(live, object{}), false), ", "); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
