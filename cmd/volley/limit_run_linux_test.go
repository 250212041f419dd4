// SPDX-License-Identifier: Apache-2.0

package main

import (
	"path/filepath"
	"testing"

	"github.com/volley-batch/volley/internal/testing/waittest"
)

// TestLimitRunKillsAll: what the command has started ends with the slot too. It holds the
// output, whose end the test waits for.
func TestLimitRunKillsAll(t *testing.T) {
	t.Parallel()
	l, socket := newOneLimit(t)
	ready := filepath.Join(t.TempDir(), "ready")
	p := startLimit(t, socket, "run", "one", "--", "/bin/sh", "-c", `sh -c ': > `+ready+`; while :; do sleep 1; done'; echo no`)
	waittest.File(t, ready)
	close(l.lost)
	p.want(t, 137, "", "the slot of limit one was lost")
}
