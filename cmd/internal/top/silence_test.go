// SPDX-License-Identifier: Apache-2.0

package top

import (
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/text/render"
)

func TestSilentTaskIsNamed(t *testing.T) {
	t.Parallel()
	s := lab()
	s.Tasks[0].SilentMs = 14 * 60_000
	var b strings.Builder
	if err := Once(&b, s, render.Style{}, 0, begin); err != nil {
		t.Fatal(err)
	}
	if want := "Unusually silent: " + s.Tasks[0].GetTask() + " for 14m"; !strings.Contains(b.String(), want) {
		t.Errorf("no %q in\n%s", want, &b)
	}
}
