// SPDX-License-Identifier: Apache-2.0

package dispatch

import (
	"slices"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/pki"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// revocations returns the revoked certificates, which workers need because they
// serve each other. The message must not be modified. Called under mu.
func (d *Dispatcher) revocations(st *state.State) *volleyv1.Revocations {
	if d.revoked == nil {
		// Built once per leadership: ten thousand workers may reconnect at once.
		d.revoked = &volleyv1.Revocations{}
		serials, names := st.Access().Revocations()
		for serial := range serials {
			d.revoked.Serials = append(d.revoked.Serials, serial)
		}
		for n, at := range names {
			if n.Role == string(pki.Worker) {
				d.revoked.Names = append(d.revoked.Names, &volleyv1.RevokedName{Name: n.Name, AtMs: at})
			}
		}
	}
	return d.revoked
}

// revoke tells all workers of a revocation. Called under mu.
func (d *Dispatcher) revoke(e state.RevokedEffect) {
	more := &volleyv1.Revocations{}
	switch {
	case e.Serial != "":
		more.Serials = []string{e.Serial}
	case e.Name.Role == string(pki.Worker):
		more.Names = []*volleyv1.RevokedName{{Name: e.Name.Name, AtMs: e.At}}
	default:
		return // workers accept only other workers anyway
	}
	if d.revoked != nil {
		d.revoked = joinRevocations(d.revoked, more)
	}
	for _, s := range d.sessions {
		s.queue(func(m *volleyv1.ConnectResponse) { m.Revoked = joinRevocations(m.GetRevoked(), more) })
	}
}

// joinRevocations returns a new message with the contents of both.
func joinRevocations(a, b *volleyv1.Revocations) *volleyv1.Revocations {
	return &volleyv1.Revocations{
		Serials: slices.Concat(a.GetSerials(), b.GetSerials()),
		Names:   slices.Concat(a.GetNames(), b.GetNames()),
	}
}
