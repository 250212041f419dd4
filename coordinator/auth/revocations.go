// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"maps"
	"sync"
	"sync/atomic"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/cluster/pki"
)

// revocationSet is an immutable snapshot of the revoked serial numbers and
// names, with times in Unix milliseconds.
type revocationSet struct {
	serials map[string]int64
	names   map[state.IdentityName]int64
}

func (r *revocationSet) isRevoked(id pki.Identity) bool {
	if _, ok := r.serials[id.Serial]; ok && id.Serial != "" {
		return true
	}
	at, ok := r.names[state.IdentityName{Role: string(id.Role), Name: id.Name}]
	return ok && id.Issued.UnixMilli() <= at
}

// Revocations knows the revoked certificates without asking the engine, and
// ends the streams of their holders.
type Revocations struct {
	// current is replaced, never modified. It is nil before the first Load.
	current atomic.Pointer[revocationSet]

	// mu guards streams and serialises updates of current.
	mu      sync.Mutex
	streams map[*authorizedStream]struct{}
}

// Load replaces the known revocations with those of a state. Call it within a
// View when the coordinator becomes leader, before it serves.
func (rv *Revocations) Load(st *state.State) {
	r := &revocationSet{}
	r.serials, r.names = st.Access().Revocations()
	rv.mu.Lock()
	defer rv.mu.Unlock()
	rv.current.Store(r)
	rv.cancelRevokedStreams(r)
}

// Release applies the revocations of a durable batch, see engine.Release.
func (rv *Revocations) Release(effects []state.Effect) {
	for _, e := range effects {
		if e, ok := e.(state.RevokedEffect); ok {
			rv.applyRevocation(e)
		}
	}
}

func (rv *Revocations) applyRevocation(e state.RevokedEffect) {
	rv.mu.Lock()
	defer rv.mu.Unlock()
	next := &revocationSet{serials: map[string]int64{}, names: map[state.IdentityName]int64{}}
	if old := rv.current.Load(); old != nil {
		maps.Copy(next.serials, old.serials)
		maps.Copy(next.names, old.names)
	}
	if e.Serial != "" {
		next.serials[e.Serial] = 0
	} else {
		next.names[e.Name] = max(next.names[e.Name], e.At)
	}
	rv.cancelRevokedStreams(next)
	// Before the first Load the list is incomplete, and must stay unset.
	if rv.current.Load() != nil {
		rv.current.Store(next)
	}
}

// Revoked reports whether a certificate is known to be revoked. Before the first Load it
// returns false, because coordinators must connect their journals before any state is known.
func (rv *Revocations) Revoked(id pki.Identity) bool {
	r := rv.current.Load()
	return r != nil && id.Serial != "" && r.isRevoked(id)
}

// registerStream registers a stream so that a revocation can end it. It checks again,
// because the certificate may have been revoked since the caller was authorized.
func (rv *Revocations) registerStream(s *authorizedStream) error {
	rv.mu.Lock()
	defer rv.mu.Unlock()
	if r := rv.current.Load(); r != nil && (r.isRevoked(s.caller.Identity) || r.isRevoked(s.caller.via)) {
		return unauthenticated("the certificate of %s was revoked", s.caller.Identity)
	}
	rv.streams[s] = struct{}{}
	return nil
}

func (rv *Revocations) unregisterStream(s *authorizedStream) {
	rv.mu.Lock()
	defer rv.mu.Unlock()
	delete(rv.streams, s)
}

// cancelRevokedStreams ends the streams of revoked callers. The caller holds mu.
func (rv *Revocations) cancelRevokedStreams(r *revocationSet) {
	for s := range rv.streams {
		for _, id := range []pki.Identity{s.caller.Identity, s.caller.via} {
			if id.Serial != "" && r.isRevoked(id) {
				s.cancel(unauthenticated("the certificate of %s was revoked", id))
			}
		}
	}
}
