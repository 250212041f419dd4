// SPDX-License-Identifier: Apache-2.0

package dirlock

import (
	"errors"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gofrs/flock"
	"golang.org/x/sys/unix"

	"github.com/volley-batch/volley/internal/sys/dirlock/dirlocktest"
)

// inBubble runs a test in virtual time, with the path of a new lock.
func inBubble(t *testing.T, test func(t *testing.T, path string)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { test(t, filepath.Join(t.TempDir(), "lock")) })
}

// acquireAfter takes a lock, and checks how long that takes.
func acquireAfter(t *testing.T, want time.Duration, path string, o Options) *Lock {
	t.Helper()
	begin := time.Now()
	l, err := Acquire(t.Context(), path, o)
	must(t, err)
	t.Cleanup(func() { must(t, l.Release()) })
	if got := time.Since(begin); got != want {
		t.Errorf("it took %v, want %v", got, want)
	}
	return l
}

func wantHeld(t *testing.T, path string, want Holder) {
	t.Helper()
	_, err := Acquire(t.Context(), path, Options{})
	if e, ok := errors.AsType[*HeldError](err); !ok || e.Holder.String() != want.String() {
		t.Errorf("got %v, want it held by %s", err, want)
	}
	if h, held, err := FindHolder(t.Context(), path); err != nil || !held || h.String() != want.String() {
		t.Errorf("FindHolder: %v, %v, %v, want %s", h, held, err, want)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

var remoteHolder = Holder{PID: 4711, Host: "gpu17", Elsewhere: true}

func TestOneMachineNeverWaits(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, path string) {
		first := acquireAfter(t, 0, path, Options{})
		wantHeld(t, path, Holder{PID: os.Getpid()})
		copied := t.TempDir()
		must(t, os.CopyFS(copied, os.DirFS(filepath.Dir(path))))
		acquireAfter(t, 0, filepath.Join(copied, "lock"), Options{})

		first.timer.Stop() // as if killed: the token stays
		must(t, first.file.Close())
		if acquireAfter(t, 0, path, Options{}).WasAbandoned() {
			t.Error("a holder that is known to be dead counts as silent")
		}
	})
}

func TestReleasedLockIsFreeForOtherMachines(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, path string) {
		l := acquireAfter(t, 0, path, Options{})
		other := identity{boot: "another", mount: "1"}
		tokens, err := listTokens(path)
		must(t, err)
		silent, err := watchTokens(t.Context(), path, other, tokens, nil)
		if e, ok := errors.AsType[*HeldError](err); silent || !ok || !e.Holder.Elsewhere {
			t.Errorf("another machine sees no heartbeat: %v, %v", silent, err)
		}
		must(t, l.Release())
		if tokens, _ = listTokens(path); len(tokens) != 1 || other.isForeign(tokens[0]) {
			t.Errorf("tokens after the release: %q", tokens)
		}
	})
}

func TestLiveHolderOnAnotherMachineKeepsTheLock(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, path string) {
		dirlocktest.Hold(t, path)
		wantHeld(t, path, remoteHolder)
	})
}

func TestDeadMachineCostsOneWait(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, path string) {
		dead, live := path+"-dead", path+"-live"
		dirlocktest.HoldSilently(t, path)
		dirlocktest.HoldSilently(t, dead)
		dirlocktest.Hold(t, live)
		var told []Holder
		outer := acquireAfter(t, abandonedAfter, path, Options{Inner: []string{dead, live}, OnSilence: func(h Holder, _ time.Duration) { told = append(told, h) }})
		if inner := acquireAfter(t, 0, dead, Options{}); !outer.WasAbandoned() || !inner.WasAbandoned() {
			t.Error("the locks do not count as abandoned")
		}
		if len(told) != 1 || told[0] != remoteHolder {
			t.Errorf("the wait was announced for %v", told)
		}
		wantHeld(t, live, remoteHolder)
	})
}

func TestOneOfManyTakesOver(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, path string) {
		dirlocktest.HoldSilently(t, path)
		winners := make(chan *Lock, 8)
		var all sync.WaitGroup
		for i := range cap(winners) {
			// Each has a lock file of its own, like machines whose locks are local.
			own := filepath.Join(t.TempDir(), "lock")
			must(t, os.Symlink(tokenDir(path), tokenDir(own)))
			all.Go(func() {
				self := identity{pid: i + 1, boot: own, mount: "1"}
				tokens, _ := listTokens(own)
				if freeIfAbandoned(t.Context(), own, self, tokens, Options{}) != nil {
					return
				}
				if l, err := claimToken(flock.New(own), self, []string{abandonedToken}); err == nil {
					winners <- l
				}
			})
		}
		all.Wait()
		if len(winners) != 1 {
			t.Fatalf("%d have the lock", len(winners))
		}
		must(t, (<-winners).Release())
	})
}

func TestSuspendedHolderLearnsOfItsLoss(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, path string) {
		l := acquireAfter(t, 0, path, Options{})
		l.timer.Stop()
		<-time.After(time.Hour)
		must(t, l.Check()) // nobody has asked for it
		<-time.After(abandonedAfter)
		dirlocktest.Hold(t, path)
		if err := l.Check(); !errors.Is(err, ErrLost) {
			t.Fatalf("got %v", err)
		}
		<-l.Lost()
		must(t, l.Release())
		wantHeld(t, path, remoteHolder)
	})
}

func TestMovedOrDeletedDirectoryIsNotLost(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, path string) {
		l, moved := acquireAfter(t, 0, path, Options{}), filepath.Join(t.TempDir(), "moved")
		must(t, os.Rename(filepath.Dir(path), moved))
		<-time.After(abandonedAfter + pollInterval)
		l.mu.Lock()
		age := time.Since(l.lastBeat)
		l.mu.Unlock()
		if age > beatInterval {
			t.Errorf("no heartbeat for %v", age)
		}
		must(t, os.RemoveAll(moved))
		<-time.After(abandonedAfter)
		must(t, l.Check())
	})
}

// rsync without --delete collects the tokens of all its runs.
func TestSeveralTokensBecomeOne(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, path string) {
		dirlocktest.HoldSilently(t, path)
		for _, name := range []string{freeToken, ".DS_Store"} {
			must(t, os.WriteFile(filepath.Join(tokenDir(path), name), nil, 0o600))
		}
		must(t, acquireAfter(t, abandonedAfter, path, Options{}).Release())
		if tokens, _ := listTokens(path); len(tokens) != 1 {
			t.Errorf("tokens: %q", tokens)
		}
	})
}

func TestSkipRecent(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, path string) {
		dirlocktest.HoldSilently(t, path)
		must(t, os.Chtimes(tokenDir(path), time.Now(), time.Now()))
		begin := time.Now()
		if _, err := Acquire(t.Context(), path, Options{SkipRecent: true}); err == nil || time.Since(begin) > 0 {
			t.Fatalf("got %v after %v", err, time.Since(begin))
		}
		<-time.After(time.Minute)
		acquireAfter(t, abandonedAfter, path, Options{SkipRecent: true})
	})
}

func TestFileSystemsWithBadLocks(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "lock")
	for _, errno := range []error{unix.ENOSYS, unix.ENOLCK, unix.EOPNOTSUPP} {
		if _, _, err := probe(flock.New(path), func(*flock.Flock) (bool, error) { return false, errno }); !errors.Is(err, ErrNoLocks) {
			t.Errorf("%v: got %v", errno, err)
		}
	}
	must(t, os.WriteFile(path, nil, 0o600))
	self, _, err := probe(flock.New(path), func(*flock.Flock) (bool, error) { return true, nil })
	if err != nil || !self.isForeign(self.tokenName(1)) {
		t.Errorf("a flock that excludes nobody is trusted: %+v, %v", self, err)
	}
}
