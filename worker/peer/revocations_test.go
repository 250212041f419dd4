// SPDX-License-Identifier: Apache-2.0

package peer

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/cluster/pki"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestRevocations: what a welcome says replaces what was known, and what comes
// later is added.
func TestRevocations(t *testing.T) {
	t.Parallel()
	r := newRevocations()
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if err := r.awaitKnown(ended); err == nil || !strings.Contains(err.Error(), "does not know") {
		t.Errorf("before anything is said: %v", err)
	}
	r.update(nil, true)
	r.update(&volleyv1.Revocations{Serials: []string{"1"}}, false)
	if err := r.awaitKnown(ended); err == nil {
		t.Error("a part passes for all of them")
	}
	r.update(&volleyv1.Revocations{Serials: []string{"2"}, Names: []*volleyv1.RevokedName{{Name: "w", AtMs: 2000}}}, true)
	if err := r.awaitKnown(t.Context()); err != nil {
		t.Error(err)
	}
	r.update(&volleyv1.Revocations{Serials: []string{"3"}, Names: []*volleyv1.RevokedName{{Name: "w", AtMs: 1000}}}, false)
	for id, want := range map[*pki.Identity]bool{
		{Name: "x", Serial: "1"}:                               false,
		{Name: "x", Serial: "2"}:                               true,
		{Name: "x", Serial: "3"}:                               true,
		{Name: "w", Serial: "4", Issued: time.UnixMilli(2000)}: true,
		{Name: "w", Serial: "4", Issued: time.UnixMilli(3000)}: false,
	} {
		err := r.check(*id)
		if _, is := errors.AsType[*revokedError](err); is != want {
			t.Errorf("%v: %v", id, err)
		}
	}
	ctx, cut := context.WithCancelCause(t.Context())
	unwatch, err := r.watch(pki.Identity{Name: "y", Serial: "5"}, cut)
	if err != nil {
		t.Fatal(err)
	}
	r.update(&volleyv1.Revocations{Serials: []string{"6"}}, false)
	if ctx.Err() != nil {
		t.Error("another one's revocation has cut it")
	}
	r.update(&volleyv1.Revocations{Serials: []string{"5"}}, true)
	if revocationOf(ctx) == nil {
		t.Error("it goes on")
	}
	unwatch()
	if len(r.calls) != 0 {
		t.Errorf("%d calls are left", len(r.calls))
	}
}
