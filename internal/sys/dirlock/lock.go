// SPDX-License-Identifier: Apache-2.0

package dirlock

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/gofrs/flock"
)

// ErrLost is wrapped by the error for a lock that another process has taken.
var ErrLost = errors.New("taken over by another process while this one was suspended or could not reach the file system")

// Lock is a lock that this process has.
type Lock struct {
	file *flock.Flock
	// dir has the token. It is kept open, so that the directory can be moved.
	dir          *os.Root
	self         identity
	wasAbandoned bool
	lost         chan struct{}

	mu    sync.Mutex // guards the fields below
	timer *time.Timer
	// beat is the number in the token's name. It starts from the clock, so that no name comes twice.
	beat int64
	// lastBeat is when the last successful rename began.
	lastBeat time.Time
	released bool
	lostErr  error // set when lost is closed
}

// claimToken takes tokens that have no live holder. It fails with fs.ErrNotExist or fs.ErrExist if another
// process was quicker.
func claimToken(file *flock.Flock, self identity, tokens []string) (_ *Lock, err error) {
	now := time.Now()
	l := &Lock{file: file, self: self, wasAbandoned: slices.Contains(tokens, abandonedToken), lost: make(chan struct{}), beat: now.UnixNano(), lastBeat: now}
	if len(tokens) == 0 {
		if err := createToken(file.Path(), freeToken); err != nil {
			return nil, err
		}
		tokens = []string{freeToken}
	}
	if l.dir, err = os.OpenRoot(tokenDir(file.Path())); err != nil {
		return nil, err
	}
	if err := renameToken(l.dir, tokens[0], l.tokenName()); err != nil {
		return nil, errors.Join(err, l.dir.Close())
	}
	for _, extra := range tokens[1:] {
		_ = l.dir.Remove(extra) // one that stays does no harm: nobody takes it beside a held one
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.timer = time.AfterFunc(beatInterval, l.onBeatTimer)
	return l, nil
}

func (l *Lock) tokenName() string { return l.self.tokenName(l.beat) }

func (l *Lock) onBeatTimer() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.released && l.lostErr == nil {
		l.sendBeat()
		l.timer.Reset(beatInterval)
	}
}

// sendBeat renames the token, and finds out if it is lost. After any other failure the next beat tries again.
// A directory that was deleted is not lost: nobody else can open its files.
func (l *Lock) sendBeat() {
	begin := time.Now()
	next := l.self.tokenName(l.beat + 1)
	err := renameToken(l.dir, l.tokenName(), next)
	if err == nil {
		l.beat, l.lastBeat = l.beat+1, begin
		return
	}
	if others, _ := fs.ReadDir(l.dir.FS(), "."); errors.Is(err, fs.ErrNotExist) && len(others) > 0 {
		l.lostErr = fmt.Errorf("%s was %w", filepath.Dir(l.file.Path()), ErrLost)
		close(l.lost)
	}
}

// Check returns an error that wraps ErrLost if another process has taken the lock. It asks the file system only
// if the heartbeat is so late that this may have happened.
func (l *Lock) Check() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	// By both clocks: the monotonic one stands still while the machine sleeps.
	age := max(time.Since(l.lastBeat), time.Since(l.lastBeat.Round(0)))
	if age > abandonedAfter/2 && !l.released && l.lostErr == nil {
		l.sendBeat()
	}
	return l.lostErr
}

// Lost is closed when the lock is found to be lost. Check then returns the error.
func (l *Lock) Lost() <-chan struct{} { return l.lost }

// WasAbandoned reports whether the lock was taken from a silent holder, which may yet wake up.
func (l *Lock) WasAbandoned() bool { return l.wasAbandoned }

// Release gives up the lock. Further calls do nothing.
func (l *Lock) Release() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.released {
		return nil
	}
	l.released = true
	l.timer.Stop()
	_ = l.dir.Rename(l.tokenName(), freeToken) // a token that stays behind only makes other machines wait
	return errors.Join(l.dir.Close(), l.file.Close())
}
