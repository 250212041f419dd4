// SPDX-License-Identifier: Apache-2.0

package folder

import (
	"context"
	"io"
	"path/filepath"
	"slices"

	"github.com/gofrs/flock"

	"github.com/volley-batch/volley/embedded"
)

// keeperLock is locked by the one background process that holds the pools of started jobs.
const keeperLock = "started-lock"

// poolKeeper lets the pools of started jobs have machines, whichever process owns the folder or runs its tasks.
type poolKeeper struct {
	dir   string
	lock  *flock.Flock
	holds map[string]io.Closer
	// hasHeld says that machines may have been started for it.
	hasHeld bool
}

func newPoolKeeper(dir string) *poolKeeper {
	return &poolKeeper{dir: dir, lock: flock.New(filepath.Join(dir, keeperLock)), holds: map[string]io.Closer{}}
}

// updateHolds holds the pools of the started jobs and no others, unless another process does.
func (k *poolKeeper) updateHolds(ctx context.Context) error {
	wanted := listStartedPools(k.dir)
	for pool, hold := range k.holds {
		if !slices.Contains(wanted, pool) {
			_ = hold.Close() // the lock goes with the file
			delete(k.holds, pool)
		}
	}
	if len(wanted) == 0 {
		return nil
	}
	if isKeeper, err := k.lock.TryLock(); !isKeeper {
		return err
	}
	for _, pool := range wanted {
		if k.holds[pool] != nil {
			continue
		}
		hold, err := embedded.HoldPool(ctx, k.dir, pool)
		if err != nil {
			return err
		}
		k.holds[pool] = hold
		k.hasHeld = true
	}
	return nil
}

func (k *poolKeeper) holdsPools() bool { return len(k.holds) > 0 }

// releaseAll lets another process take its place.
func (k *poolKeeper) releaseAll() {
	for _, hold := range k.holds {
		_ = hold.Close() // the lock goes with the file
	}
	clear(k.holds)
	_ = k.lock.Close() // likewise
}
