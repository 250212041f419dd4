// SPDX-License-Identifier: Apache-2.0

package dispatch

import (
	"context"
	"maps"

	"github.com/volley-batch/volley/coordinator/permit"
	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// jobUsers caches the user of each job whose tasks take permits. Tasks ask
// thousands of times a second, and a job's user never changes.
type users map[uint64]string

// maxCachedUsers bounds jobUsers. Beyond it the cache is cleared, which is
// cheaper than tracking which jobs still run.
const maxUsers = 1 << 16

// unknown returns the jobs of a request that are not cached.
func (u users) unknown(m *volleyv1.PermitRequest) (jobs []uint64) {
	last := uint64(0)
	look := func(job uint64) {
		if job == last {
			return
		}
		last = job
		if _, known := u[job]; !known && job != 0 {
			jobs = append(jobs, job)
		}
	}
	for _, w := range m.GetWants() {
		look(w.GetJob())
	}
	for _, h := range m.GetHeld() {
		look(h.GetJob())
	}
	for _, s := range m.GetSignals() {
		look(s.GetJob())
	}
	return jobs
}

// loadUsers reads the users of jobs from the state. Called without mu.
func (p *permits) findUsers(ctx context.Context, jobs []uint64) error {
	found := users{}
	err := p.engine.View(ctx, func(st *state.State) {
		for _, id := range jobs {
			found[id] = "" // a purged job has no user
			if j := st.Job(id); j != nil {
				found[id] = j.User
			}
		}
	})
	if err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.users)+len(found) > maxUsers {
		clear(p.users)
	}
	maps.Copy(p.users, found)
	return nil
}

// user returns the user to whom a job's permits are charged. A program's are
// charged to the user who runs it, whichever job it names. Jobs without a
// recorded user count as one user: as separate users they would get a larger
// share than known ones. Called under mu.
func (p *permits) user(src permit.Source, job uint64) string {
	if peer := p.peers[src]; peer != nil && src > firstProgram {
		return peer.user
	}
	return p.users[job]
}
