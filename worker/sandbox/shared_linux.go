// SPDX-License-Identifier: Apache-2.0

package sandbox

import (
	"sync"
	"time"
)

// shared is the sandbox of the ranks that one attempt of a multi-node job has on this worker.
//
// One thread forks them all, and the programs beside them. A Landlock domain cannot be joined, only
// inherited, and two domains made from the same rules are strangers (Linux 6.12,
// Documentation/userspace-api/landlock.rst, "Inheritance" and "IPC scoping").
type shared struct {
	name  string
	ranks int
	// number is that of the enclosure. It stays taken while a slot holds the sandbox: until then the
	// worker reads the directory and the socket of that slot's rank, which belong to the user.
	number int

	// chowns has a func() error for each directory: see Slot.chownAttemptDir.
	chowns sync.Map

	opened sync.Once
	// Set by open.
	enclosure *enclosure
	err       error
	// calls are run by the thread. It ends when this is closed, and with it every process that it has
	// forked (the parent-death signal).
	calls chan func()
	// broken is set when the thread could not return to the worker's mount namespace. Only it uses this.
	broken error

	// Guarded by registry.mu.
	running, ended int // ranks
	// holders counts the slots whose last task was one of the ranks, and one more until close has returned.
	holders int
	expiry  *time.Timer // runs while no rank does, and not all have
}

// open makes the enclosure and the thread at its first call. Other calls wait for that.
func (g *shared) open(s *Sandbox, of tenant) error {
	g.opened.Do(func() {
		g.enclosure, g.err = openEnclosure(s, g.number, of)
		if g.err != nil {
			return
		}
		if g.err = g.enclosure.wipe(); g.err != nil {
			return
		}
		ready := make(chan error)
		g.calls = make(chan func())
		go g.serve(s, ready)
		g.err = <-ready
	})
	return g.err
}

// serve confines a thread, says so on ready, and runs calls there.
func (g *shared) serve(s *Sandbox, ready chan<- error) {
	err := onThread(func() error {
		if err := s.pinThread(); err != nil {
			return err
		}
		ready <- nil
		for f := range g.calls {
			f()
		}
		return nil
	})
	if err != nil {
		ready <- err
	}
}

// call runs f on the thread and waits for it.
func (g *shared) call(f func()) {
	done := make(chan struct{})
	g.calls <- func() {
		defer close(done)
		f()
	}
	<-done
}

// close ends the thread, and removes what the ranks have left. None may be running.
func (g *shared) close(s *Sandbox) {
	if g.calls != nil {
		defer close(g.calls) // last: the thread may be the parent of a helper
	}
	if g.enclosure == nil {
		return
	}
	if err := g.enclosure.destroy(); err != nil {
		s.log.Warn("cannot clean up the sandbox of a multi-node job", "sandbox", g.name, "error", err)
	}
}
