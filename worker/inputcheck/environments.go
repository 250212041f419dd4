// SPDX-License-Identifier: Apache-2.0

package inputcheck

import (
	"context"
	"crypto/sha256"
	"os"
	"sync"
	"time"

	"github.com/volley-batch/volley/internal/data/environment"
	"github.com/volley-batch/volley/internal/job/ownfiles"
	"github.com/volley-batch/volley/internal/job/provenance"
)

// listingPauseFactor bounds the search for edits to a twentieth of one processor's time: after listing an environment,
// the next listing waits this many times as long as that took.
const listingPauseFactor = 20

// Environments lets the jobs of a worker, such as the steps of a flow, share their looks at an environment. The zero
// value is ready, and safe for concurrent use.
type Environments struct {
	mu    sync.Mutex
	known map[environmentKey]*sharedEnvironment
}

type environmentKey struct {
	dir string
	// countsEdits says that the digests of its packages cover all files, and not only what installers record.
	countsEdits bool
}

func (e *Environments) get(key environmentKey) *sharedEnvironment {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.known == nil {
		e.known = map[environmentKey]*sharedEnvironment{}
	}
	if e.known[key] == nil {
		e.known[key] = &sharedEnvironment{environmentKey: key}
	}
	return e.known[key]
}

// environmentState is the immutable result of one look.
type environmentState struct {
	packages    ownfiles.Packages
	fingerprint [sha256.Size]byte // of the listing, if there was one
	installedAt time.Time         // when its package folders last changed
	began       time.Time
	took        time.Duration
}

// sharedEnvironment has the last look at an environment.
type sharedEnvironment struct {
	environmentKey

	mu      sync.Mutex // held during a look
	folders []string   // see environment.PackageFolders
	last    *environmentState
}

// currentState returns the environment's state, or nil if nothing suggests a change since submitted. It looks again after
// each install, and with findsEdits also when the pause after the last look is over.
func (e *sharedEnvironment) currentState(ctx context.Context, submitted time.Time, findsEdits bool) *environmentState {
	e.mu.Lock()
	defer e.mu.Unlock()
	installedAt, exists := newestTime(e.folders)
	if !exists { // it may have been made anew, for another Python
		e.folders = environment.PackageFolders(e.dir)
		installedAt, exists = newestTime(e.folders)
	}
	hasRecentLook := e.last != nil && e.last.began.After(submitted)
	switch {
	case hasRecentLook && installedAt.Equal(e.last.installedAt):
		if !findsEdits || time.Since(e.last.began) < listingPauseFactor*e.last.took {
			return e.last
		}
	case !findsEdits && exists && installedAt.Before(submitted.Add(-fileClockTick)):
		return nil
	}
	e.last = e.readState(ctx, installedAt)
	return e.last
}

// newestTime returns the last modification of any of the folders, and whether there are some and all exist.
func newestTime(folders []string) (newest time.Time, exist bool) {
	for _, folder := range folders {
		info, err := os.Stat(folder)
		if err != nil {
			return time.Time{}, false
		}
		if info.ModTime().After(newest) {
			newest = info.ModTime()
		}
	}
	return newest, len(folders) > 0
}

func (e *sharedEnvironment) readState(ctx context.Context, installedAt time.Time) *environmentState {
	state := &environmentState{installedAt: installedAt, began: time.Now(), packages: ownfiles.Packages{}}
	defer func() { state.took = time.Since(state.began) }()
	var listing *environment.Listing
	if e.countsEdits {
		var err error
		listing, err = environment.ListInstalled(ctx, e.dir)
		if err != nil { // it is gone, or an installer is at work: all packages count as removed
			state.installedAt = time.Time{}
			return state
		}
		state.fingerprint = listing.Fingerprint
		if e.last != nil && e.last.fingerprint == state.fingerprint {
			state.packages = e.last.packages
			return state
		}
	}
	for _, p := range provenance.ListPackages("", e.dir, listing) {
		state.packages[p.GetName()] = p
	}
	return state
}
