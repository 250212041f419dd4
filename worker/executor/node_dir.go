// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"slices"
	"sync"

	"github.com/volley-batch/volley/worker/saver"
)

// nodeDir is the working directory that the ranks of one node share in a job with MultiNode.share_files. The first of
// them owns it: it makes, restores, saves and removes it. The others are its guests. It is safe for concurrent use.
type nodeDir struct {
	// opened is closed when the owner has set what follows.
	opened                   chan struct{}
	dir, attemptDir, homeDir string
	resumeArgs               []string
	saver                    *saver.Saver // nil: the job has no checkpoints

	mu     sync.Mutex
	guests int
	end    guestsEnd
	// afterGuests is called by the last guest that leaves; nil: nothing is.
	afterGuests func(guestsEnd)
}

// guestsEnd says how the guests of a nodeDir have ended.
type guestsEnd struct {
	lastRank uint64
	// hasFailure: one has failed or was stopped. isAbandoned: one runs on for the next agent.
	hasFailure, isAbandoned bool
	// ends has that of each.
	ends []saver.RankEnd
	// lastResult is that of lastRank, while it can still get a remark.
	lastResult *Result
}

func (e guestsEnd) worstWith(owner saver.RankEnd) saver.RankEnd {
	return slices.Min(append([]saver.RankEnd{owner}, e.ends...))
}

// openToGuests lets the guests start in the directory of the owner's execution.
func (d *nodeDir) openToGuests(owner *execution, sv *saver.Saver) {
	d.dir = owner.dir
	d.attemptDir = owner.attemptDir
	d.homeDir = owner.homeDir
	d.resumeArgs = owner.resumeArgs
	d.saver = sv
	close(d.opened)
}

// addGuest is called before the ranks start, or are adopted. removeGuest must follow.
func (d *nodeDir) addGuest() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.guests++
}

// removeGuest blocks while the last guest does what the owner has left to it.
func (d *nodeDir) removeGuest(t *Task, r *Result) {
	d.mu.Lock()
	d.guests--
	d.end.lastRank = t.Index
	d.end.isAbandoned = d.end.isAbandoned || r.Abandoned
	isHandedBack := r.StartedAt.IsZero() && t.IsStopped() // it may be granted again
	if !isHandedBack && (!r.succeeded() || t.IsStopped()) {
		d.end.hasFailure = true
	}
	if !isHandedBack {
		d.end.ends = append(d.end.ends, rankEndOf(r))
	}
	end := d.end
	end.lastResult = r
	var last func(guestsEnd)
	if d.guests == 0 {
		last = d.afterGuests
		d.afterGuests = nil
	}
	d.mu.Unlock()
	if last != nil {
		last(end)
	}
}

// callAfterGuests has the last guest call do in place of any earlier function. Without guests it calls do itself.
func (d *nodeDir) callAfterGuests(do func(guestsEnd)) {
	d.mu.Lock()
	end := d.end
	hasGuests := d.guests > 0
	if hasGuests {
		d.afterGuests = do
	}
	d.mu.Unlock()
	if !hasGuests {
		do(end)
	}
}
