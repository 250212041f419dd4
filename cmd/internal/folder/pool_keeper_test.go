// SPDX-License-Identifier: Apache-2.0

package folder

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestOneKeeperHoldsThePoolsOfStartedJobs(t *testing.T) {
	t.Parallel()
	s := mustOpen(t, newOpener(t), Needs{})
	first := newPoolKeeper(s.Dir())
	second := newPoolKeeper(s.Dir())
	defer second.releaseAll()
	if err := errors.Join(s.StartJob("1", "a"), s.StartJob("2", "b"), first.updateHolds(t.Context()), second.updateHolds(t.Context())); err != nil {
		t.Fatal(err)
	}
	if !s.WantedPools()("a") || second.holdsPools() {
		t.Error("want the pools held, and by the first keeper alone")
	}
	first.releaseAll()
	if err := errors.Join(second.updateHolds(t.Context()), os.Remove(filepath.Join(s.Dir(), startedDir, "1")), second.updateHolds(t.Context())); err != nil {
		t.Fatal(err)
	}
	if isWanted := s.WantedPools(); isWanted("a") || !isWanted("b") {
		t.Error("want the second keeper to hold only the pool of the job that is left")
	}
}
