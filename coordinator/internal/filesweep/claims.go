// SPDX-License-Identifier: Apache-2.0

package filesweep

import (
	"context"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/volley-batch/volley/coordinator/internal/jobresults"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/sharding"
)

// claimTime is how long an upload waits for its submit. A slower client uploads again.
const claimTime = 10 * time.Minute

type userFile struct{ user, digest string }

// Claims knows which files have belonged to jobs, and which are on their way to one. Digests are raw bytes.
type Claims struct {
	mu sync.Mutex
	// seen has the files that may go once nothing refers to them.
	seen map[string]bool
	// byUser has the time of the claim. A call is the Done channel of its context.
	byUser map[userFile]time.Time
	calls  map[<-chan struct{}]bool
	byJob  map[uint64]map[string]bool
	// Jobs up to lastUntracked may have stored outputs that byJob lacks. With hasNewUntracked, any job may.
	lastUntracked   uint64
	hasNewUntracked bool

	// During a sweep: what was claimed at its beginning or since, and whether a call was.
	claimed  map[string]bool
	hadCalls bool
}

// NewClaims returns the claims of a coordinator that does not lead yet.
func NewClaims() *Claims {
	return &Claims{
		seen: map[string]bool{}, byUser: map[userFile]time.Time{}, calls: map[<-chan struct{}]bool{},
		byJob: map[uint64]map[string]bool{}, lastUntracked: math.MaxUint64,
	}
}

// ClaimForUser keeps files for a submit of the user. Call it before looking for them.
func (c *Claims) ClaimForUser(user string, digests ...[]byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	for _, d := range digests {
		c.byUser[userFile{user, string(d)}] = now
		c.spareFromSweep(d)
	}
}

// ClaimForJob keeps an output until its job ends. Job 0 is any that runs. Call it before looking for the file.
func (c *Claims) ClaimForJob(job uint64, digest []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.spareFromSweep(digest)
	if job == 0 {
		c.hasNewUntracked = true
		return
	}
	if c.byJob[job] == nil {
		c.byJob[job] = map[string]bool{}
	}
	key := string(digest)
	c.byJob[job][key], c.seen[key] = true, true
}

// EndJobClaims is for a job whose tasks have ended, and whose files should go before its companion ends.
func (c *Claims) EndJobClaims(job uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.byJob, job)
}

// ClaimForCall keeps these files, and those of all jobs that exist now, until ctx ends.
func (c *Claims) ClaimForCall(ctx context.Context, digests ...[]byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, d := range digests {
		c.spareFromSweep(d)
	}
	if ctx.Done() != nil && !c.calls[ctx.Done()] {
		c.calls[ctx.Done()] = true
		context.AfterFunc(ctx, func() {
			c.mu.Lock()
			defer c.mu.Unlock()
			delete(c.calls, ctx.Done())
		})
	}
	c.hadCalls = true
}

// spareFromSweep is called under mu.
func (c *Claims) spareFromSweep(digest []byte) {
	if c.claimed != nil {
		c.claimed[string(digest)] = true
	}
}

// NoteSubmitted ends ClaimForUser, during a call that has claimed the files.
func (c *Claims) NoteSubmitted(user string, digests [][]byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, d := range digests {
		delete(c.byUser, userFile{user, string(d)})
		c.seen[string(d)] = true
	}
}

// NoteReferenced records that a job or a schedule refers to the files.
func (c *Claims) NoteReferenced(digests map[string]bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.Copy(c.seen, digests)
}

// beginLeading takes the number of the last job that another leader may have served.
func (c *Claims) beginLeading(lastJob uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lastUntracked = lastJob
}

func (c *Claims) endLeading() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.seen, c.lastUntracked = map[string]bool{}, math.MaxUint64
}

// beginSweep drops the claims of ended jobs. Files that were stored after untrackedSince may belong to results that
// are on their way; zero: none. It runs in the engine's loop.
func (c *Claims) beginSweep(st *state.State) (untrackedSince time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.byJob, func(id uint64, _ map[string]bool) bool { return st.Job(id) == nil || st.Job(id).Terminal() })
	c.claimed, c.hadCalls = map[string]bool{}, len(c.calls) > 0
	if c.hasNewUntracked {
		c.lastUntracked, c.hasNewUntracked = max(c.lastUntracked, st.LastJob()), false
	}
	for _, w := range st.Workers() {
		for _, lease := range w.Leases() {
			j := st.Job(st.Lease(lease).Job)
			if j == nil || j.ID > c.lastUntracked || !storesFiles(j) {
				continue
			}
			if at := time.UnixMilli(j.Created).Add(-jobresults.ClockMargin); untrackedSince.IsZero() || at.Before(untrackedSince) {
				untrackedSince = at
			}
		}
	}
	return untrackedSince
}

// findUnreferenced returns the seen files that are not among the referenced. If a call may have added a reference
// meanwhile, lookAgain is set, and calls has those that still may.
func (c *Claims) findUnreferenced(referenced map[string]bool) (digests []string, calls []<-chan struct{}, lookAgain bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for file, at := range c.byUser {
		if time.Since(at) > claimTime {
			delete(c.byUser, file)
		} else {
			c.claimed[file.digest] = true
		}
	}
	for _, outputs := range c.byJob {
		maps.Copy(c.claimed, outputs)
	}
	for d := range c.seen {
		if !referenced[d] {
			digests = append(digests, d)
		}
	}
	maps.Copy(c.seen, referenced)
	return digests, slices.Collect(maps.Keys(c.calls)), c.hadCalls
}

// isClaimed is for the time between findUnreferenced and endSweep.
func (c *Claims) isClaimed(digest string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.claimed[digest]
}

func (c *Claims) endSweep(removed []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, d := range removed {
		if !c.claimed[d] {
			delete(c.seen, d)
		}
	}
	c.claimed = nil
}

func storesFiles(j *state.Job) bool {
	return sharding.KeepsFiles(j.Spec) || j.Spec.GetResults().GetWrittenByTasks()
}
