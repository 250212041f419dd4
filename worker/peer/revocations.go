// SPDX-License-Identifier: Apache-2.0

package peer

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/volley-batch/volley/internal/cluster/pki"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// knownTimeout is how long a call waits for the coordinator's first list of revoked certificates.
const knownTimeout = 30 * time.Second

// revocations are the revoked certificates, as received from the coordinator.
type revocations struct {
	mu      sync.Mutex
	known   chan struct{} // closed with the first complete list
	isKnown bool
	serials map[string]bool
	// names has, for a name, the time in Unix ms up to which its certificates are revoked.
	names map[string]int64
	// calls are the running calls, incoming and outgoing.
	calls map[*watchedCall]struct{}
}

// watchedCall is a call with the identity of its other end.
type watchedCall struct {
	id     pki.Identity
	cancel context.CancelCauseFunc
}

// revokedError says that a certificate was revoked.
type revokedError struct{ id pki.Identity }

func (e *revokedError) Error() string { return fmt.Sprintf("the certificate of %s was revoked", e.id) }

// revocationOf returns the revocation that has ended the context of a call; nil: none has.
func revocationOf(ctx context.Context) error {
	if e, ok := errors.AsType[*revokedError](context.Cause(ctx)); ok {
		return e
	}
	return nil
}

func newRevocations() *revocations {
	return &revocations{known: make(chan struct{}), calls: make(map[*watchedCall]struct{})}
}

// update replaces the list with a complete one, or adds to it, and ends the calls that it concerns.
func (r *revocations) update(m *volleyv1.Revocations, complete bool) {
	if m == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if complete || !r.isKnown {
		r.serials, r.names = make(map[string]bool), make(map[string]int64)
	}
	for _, serial := range m.GetSerials() {
		r.serials[serial] = true
	}
	for _, n := range m.GetNames() {
		r.names[n.GetName()] = max(r.names[n.GetName()], n.GetAtMs())
	}
	if complete && !r.isKnown {
		r.isKnown = true
		close(r.known)
	}
	for c := range r.calls {
		if err := r.checkLocked(c.id); err != nil {
			c.cancel(err)
		}
	}
}

// checkLocked is check for callers that hold mu.
func (r *revocations) checkLocked(id pki.Identity) error {
	at, ok := r.names[id.Name]
	if r.serials[id.Serial] || ok && id.Issued.UnixMilli() <= at {
		return &revokedError{id}
	}
	return nil
}

// check returns an error if the certificate is revoked. Handshakes use it without waiting for the list;
// the calls after them wait.
func (r *revocations) check(id pki.Identity) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.checkLocked(id)
}

// awaitKnown blocks until the coordinator has sent a complete list.
func (r *revocations) awaitKnown(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, knownTimeout)
	defer cancel()
	select {
	case <-r.known:
		return nil
	case <-ctx.Done():
		return errors.New("this worker does not know yet which certificates are revoked: its coordinator has not answered")
	}
}

// watch calls cancel when the certificate is revoked, until unwatch is called. It fails if the
// certificate is revoked already.
func (r *revocations) watch(id pki.Identity, cancel context.CancelCauseFunc) (unwatch func(), err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.checkLocked(id); err != nil {
		return nil, err
	}
	c := &watchedCall{id: id, cancel: cancel}
	r.calls[c] = struct{}{}
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.calls, c)
	}, nil
}
