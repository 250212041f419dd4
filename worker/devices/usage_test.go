// SPDX-License-Identifier: Apache-2.0

package devices

import (
	"strings"
	"testing"
)

func TestOutOfMemoryLineAfterBinaryOutput(t *testing.T) {
	t.Parallel()
	const line = "RuntimeError: CUDA out of memory."
	if got := OutOfMemoryLine([]byte(strings.Repeat("\xff", 1000) + "\n" + line + "\n")); got != line {
		t.Errorf("got %q, want %q", got, line)
	}
}
