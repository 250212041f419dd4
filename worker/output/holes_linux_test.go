// SPDX-License-Identifier: Apache-2.0

package output

import (
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/sys/dirsize"
)

func TestRemoveJobFreesSharedSegment(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := openStore(t, dir, Options{})
	for i := range uint64(1000) {
		if i%500 == 1 {
			attemptOf(t, s.Slot(0), Ref{Job: 2, Index: i, Attempt: 1}, "out", "err")
		}
		attemptOf(t, s.Slot(0), Ref{Job: 1, Index: i, Attempt: 1}, strings.Repeat("x", 1000), "y")
	}
	if err := s.RemoveJob(1); err != nil {
		t.Fatal(err)
	}
	if size := dirsize.Bytes(t.Context(), dir); size > 400_000 {
		t.Errorf("%d bytes are left", size)
	}
	for _, i := range []uint64{1, 501} {
		ref := Ref{Job: 2, Index: i, Attempt: 1}
		if got := read(t, s, ref, Stdout, 0) + read(t, s, ref, Stderr, 0); got != "outerr" {
			t.Errorf("%s has %q", ref, got)
		}
	}
}
