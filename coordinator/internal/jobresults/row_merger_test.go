// SPDX-License-Identifier: Apache-2.0

package jobresults

import "testing"

func TestRowMerger(t *testing.T) {
	t.Parallel()
	var m rowMerger
	got := m.merge(`{"id": 7, "y": 1}`, `{"y":2,"z":3}`)
	if want := `{"id":7,"y":1,"z":3}`; got != want {
		t.Errorf("%s, want %s", got, want)
	}
}
