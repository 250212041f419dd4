// SPDX-License-Identifier: Apache-2.0

package objstore

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/gofrs/flock"
)

const (
	// lockCount is the number of lock files over which keys are hashed. Per-key lock files could never
	// be removed safely.
	lockCount = 64
	// lockPoll is how often a lock that another process holds is tried again. A lock that
	// blocks could not be given up when the context ends.
	lockPoll = 5 * time.Millisecond
)

// lock takes the cross-process lock for replacing or deleting an object. It is held for one check and
// rename, and is released if the process dies.
func (d *Dir) lock(ctx context.Context, key string) (unlock func(), err error) {
	i := xxhash.Sum64String(key) % lockCount
	gate := d.gates[i] // our own goroutines queue here, without polling
	select {
	case gate <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	defer func() {
		if err != nil {
			<-gate
		}
	}()
	folder := filepath.Join(d.root, lockFolder)
	if err := mkdir(folder); err != nil {
		return nil, err
	}
	// NFS wants a file that is open for writing.
	file := flock.New(filepath.Join(folder, fmt.Sprintf("%02d", i)),
		flock.SetFlag(os.O_CREATE|os.O_RDWR), flock.SetPermissions(0o666))
	if _, err := file.TryLockContext(ctx, lockPoll); err != nil {
		if errors.Is(err, errors.ErrUnsupported) {
			return nil, fmt.Errorf("%w: it has no file locks, which Lustre has when mounted with -o flock (%w)", ErrUnsupported, err)
		}
		return nil, err
	}
	return func() {
		_ = file.Close() // unlocks; an error would leave nothing to do
		<-gate
	}, nil
}
