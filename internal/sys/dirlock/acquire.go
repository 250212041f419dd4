// SPDX-License-Identifier: Apache-2.0

package dirlock

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/gofrs/flock"

	"github.com/volley-batch/volley/internal/sys/bootid"
	"github.com/volley-batch/volley/internal/sys/clock"
)

const (
	// beatInterval is the time between two renames of the token by its holder.
	beatInterval = time.Second
	// abandonedAfter is how long a token must keep its name before it is taken from its holder.
	abandonedAfter = 10 * time.Second
	// pollInterval is the time between two looks at a watched token.
	pollInterval = 100 * time.Millisecond
	// maxRaces bounds how often Acquire starts again because another process was quicker.
	maxRaces = 50
)

// ErrNoLocks is wrapped by the error for a file system on which flock fails.
var ErrNoLocks = errors.New("the file system has no file locks (Lustre needs the mount option flock or localflock, NFS its lock service or nolock)")

// HeldError is the error for a lock that another process has.
type HeldError struct {
	Dir    string
	Holder Holder
}

func (e *HeldError) Error() string { return fmt.Sprintf("%s is in use by %s", e.Dir, e.Holder) }

// Options configure Acquire.
type Options struct {
	// Inner are the paths of locks that the caller takes next. They are watched together with this one, so
	// that the directory of a dead machine costs one wait.
	Inner []string
	// OnSilence is called if a watched holder has missed heartbeats, with the wait that is left. It may be nil.
	OnSilence func(holder Holder, left time.Duration)
	// SkipRecent takes a token that was renamed lately, by this machine's clock, as held without watching it.
	// It is for callers that can use another directory.
	SkipRecent bool
}

// Acquire takes the lock at path, in a directory that exists. If another process has it, the error is a
// *HeldError.
func Acquire(ctx context.Context, path string, o Options) (*Lock, error) {
	for range maxRaces {
		file := flock.New(path, flock.SetPermissions(0o600))
		self, tokens, err := probe(file, (*flock.Flock).TryLock)
		if err != nil {
			return nil, errors.Join(err, file.Close())
		}
		if slices.ContainsFunc(tokens, self.isForeign) {
			_ = file.Close() // others on this machine would take the watcher for the holder
			if err := freeIfAbandoned(ctx, path, self, tokens, o); err != nil {
				return nil, err
			}
			continue
		}
		l, err := claimToken(file, self, tokens)
		if err == nil {
			return l, nil
		}
		_ = file.Close()
		if !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrExist) {
			return nil, fmt.Errorf("lock %s: %w", path, err)
		}
		if err := clock.Sleep(ctx, pollInterval); err != nil {
			return nil, err
		}
	}
	return nil, &HeldError{Dir: filepath.Dir(path)}
}

// FindHolder reports whether a process has the lock at path, and which. It writes nothing.
func FindHolder(ctx context.Context, path string) (_ Holder, held bool, _ error) {
	file := flock.New(path, flock.SetFlag(os.O_RDONLY))
	self, tokens, err := probe(file, (*flock.Flock).TryRLock)
	_ = file.Close() // nothing was written
	if err == nil && slices.ContainsFunc(tokens, self.isForeign) {
		_, err = watchTokens(ctx, path, self, tokens, nil)
	}
	if e, ok := errors.AsType[*HeldError](err); ok {
		return e.Holder, true, nil
	}
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return Holder{}, false, err
}

// probe takes the flock with tryLock, and returns the identity of this process there and the tokens.
func probe(file *flock.Flock, tryLock func(*flock.Flock) (bool, error)) (self identity, tokens []string, err error) {
	path := file.Path()
	self = identity{pid: os.Getpid(), boot: bootid.Read()}
	self.host, _ = os.Hostname() // only for messages
	free, err := tryLock(file)
	if errors.Is(err, errors.ErrUnsupported) || errors.Is(err, syscall.ENOLCK) {
		return self, nil, fmt.Errorf("%s: %w", filepath.Dir(path), ErrNoLocks)
	}
	if err != nil {
		return self, nil, fmt.Errorf("lock %s: %w", path, err)
	}
	tokens, err = listTokens(path)
	if !free {
		return self, nil, &HeldError{Dir: filepath.Dir(path), Holder: self.holderOf(tokens)}
	}
	if err != nil {
		return self, nil, fmt.Errorf("lock %s: %w", path, err)
	}
	info, err := os.Stat(path)
	if err != nil {
		return self, nil, fmt.Errorf("lock %s: %w", path, err)
	}
	if st, ok := info.Sys().(*syscall.Stat_t); ok && isFlockEnforced(path) {
		self.mount = strconv.FormatUint(uint64(st.Dev), 10) //nolint:unconvert // an int32 on macOS
	}
	return self, tokens, nil
}

// isFlockEnforced reports whether the flock that the caller has on path keeps a second one out. Some file
// systems grant every request.
func isFlockEnforced(path string) bool {
	second := flock.New(path, flock.SetFlag(os.O_RDONLY))
	defer second.Close() //nolint:errcheck // nothing was written
	granted, _ := second.TryLock()
	return !granted
}

// watchTokens waits until the tokens change, or have been silent for abandonedAfter. A change that leaves
// them with a foreign holder is a *HeldError. onSilence may be nil.
func watchTokens(ctx context.Context, path string, self identity, tokens []string, onSilence func(Holder, time.Duration)) (silent bool, _ error) {
	for begin := time.Now(); time.Since(begin) < abandonedAfter; {
		if err := clock.Sleep(ctx, pollInterval); err != nil {
			return false, err
		}
		switch now, err := listTokens(path); {
		case err != nil:
			return false, fmt.Errorf("lock %s: %w", path, err)
		case !slices.ContainsFunc(now, self.isForeign):
			return false, nil
		case !slices.Equal(now, tokens):
			return false, &HeldError{Dir: filepath.Dir(path), Holder: self.holderOf(now)}
		}
		if waited := time.Since(begin); onSilence != nil && waited >= 2*beatInterval {
			onSilence(self.holderOf(tokens), abandonedAfter-waited)
			onSilence = nil
		}
	}
	return true, nil
}

// freeIfAbandoned watches foreign tokens. It returns nil if their holder has let go or has lost them.
func freeIfAbandoned(ctx context.Context, path string, self identity, tokens []string, o Options) error {
	held := &HeldError{Dir: filepath.Dir(path), Holder: self.holderOf(tokens)}
	if info, err := os.Stat(tokenDir(path)); o.SkipRecent && err == nil && time.Since(info.ModTime()) < abandonedAfter {
		return held
	}
	innerTokens := make([][]string, len(o.Inner))
	for i, inner := range o.Inner {
		innerTokens[i], _ = listTokens(inner) // its own Acquire reports errors
	}
	if silent, err := watchTokens(ctx, path, self, tokens, o.OnSilence); !silent {
		return err
	}
	for i, inner := range o.Inner {
		_ = markAbandoned(inner, self, innerTokens[i]) // fails for a holder that lives
	}
	err := markAbandoned(path, self, tokens)
	if errors.Is(err, fs.ErrNotExist) {
		// Another watcher was quicker, or the listings came from a cache.
		if now, _ := listTokens(path); slices.Equal(now, tokens) {
			return held
		}
		return nil
	}
	return err
}

// markAbandoned takes the foreign ones of the tokens from their holders, unless they have been renamed.
func markAbandoned(path string, self identity, tokens []string) error {
	for _, token := range tokens {
		if !self.isForeign(token) {
			continue
		}
		if err := os.Rename(filepath.Join(tokenDir(path), token), filepath.Join(tokenDir(path), abandonedToken)); err != nil {
			return fmt.Errorf("lock %s: %w", path, err)
		}
	}
	return nil
}
