// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"context"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/data/objstore"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// lagging is a store that knows no heads for the first so many times that it is asked for one.
type lagging struct {
	objstore.Store
	behind atomic.Int64
}

func (l *lagging) Get(ctx context.Context, key string, offset, n int64) (io.ReadCloser, objstore.Object, error) {
	if strings.HasSuffix(key, "/head") && l.behind.Add(-1) >= 0 {
		return nil, objstore.Object{}, objstore.ErrNotFound
	}
	return l.Store.Get(ctx, key, offset, n)
}

// savedReport is the report of a lease that tells of a checkpoint; nil: there is none yet.
func (s *fakeSession) savedReport(lease uint64) *volleyv1.LeaseReport {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, m := range s.messages {
		for _, lr := range m.GetReport().GetLeases() {
			if lr.GetLeaseId() == lease && len(lr.GetSaved()) > 0 {
				return lr
			}
		}
	}
	return nil
}

// TestLastCheckpointIsReported: with the end of an attempt its last checkpoint is reported, and the next
// attempt begins with no older one than the coordinator knows of.
//
//test:system
func TestLastCheckpointIsReported(t *testing.T) {
	t.Parallel()
	dir, err := objstore.OpenDir(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	store := &lagging{Store: dir}
	c := newCoordinator(t)
	c.start(Config{Capacity: cpus(4), Store: store, StoreLag: 7 * time.Second})
	s := c.welcomed()
	job := jobOf(1, 9, &volleyv1.JobSpec{Run: `cd checkpoint && echo x >> lines && wc -l < lines && exit $(wc -l < lines)`, Checkpoint: &volleyv1.Checkpoint{}})
	s.send(&volleyv1.ConnectResponse{Jobs: []*volleyv1.WorkerJob{job}})
	l := newLedger(t)
	run := func(lease uint64, attempt uint32, known ...uint64) rowResult {
		t.Helper()
		g := grantOf(lease, 1, 4, 1)
		g.Attempt, g.Saved = attempt, known
		s.send(&volleyv1.ConnectResponse{Grants: []*volleyv1.Grant{g}})
		s.collect(l, true, "its end", func() bool { return l.finished(lease) == 1 })
		return l.results[lease][4]
	}
	for lease := uint64(1); lease <= 2; lease++ {
		var known []uint64
		if lease == 2 {
			known = []uint64{4, 1}
			store.behind.Store(1) // it is asked again
		}
		before := time.Now()
		if r := run(lease, uint32(lease), known...); r.exit != uint32(lease) {
			t.Fatalf("lease %d: %+v", lease, r)
		}
		lr := s.savedReport(lease)
		if lr == nil || !slices.Equal(lr.GetSaved(), []uint64{4, 1}) || !slices.Equal(lr.GetSavedNumber(), []uint64{lease}) || lr.GetSavedHere() {
			t.Fatalf("lease %d has told %v", lease, lr)
		}
		if at := time.UnixMilli(lr.GetSavedMs()[0]); at.Before(before.Add(-time.Second)) || at.After(time.Now()) {
			t.Errorf("saved at %v, after %v", at, before)
		}
	}
	r := run(3, 3, 4, 9)
	if r.outcome != volleyv1.Outcome_OUTCOME_NOT_STARTED || !strings.Contains(r.reason, "its newest is checkpoint 2, and the task has made 9") || !strings.Contains(r.reason, `"volley rerun j1"`) {
		t.Errorf("%+v", r)
	}
	if r := run(4, 4); r.exit != 3 {
		t.Errorf("a rerun begins with what there is: %+v", r)
	}
}

// TestOwnStoreHoldsNobody: what another node has saved in a directory of its own is not
// waited for.
func TestOwnStoreHoldsNobody(t *testing.T) {
	t.Parallel()
	c := newCoordinator(t)
	c.start(Config{Capacity: cpus(4)})
	s := c.welcomed()
	job := jobOf(1, 1, &volleyv1.JobSpec{Run: `echo x > checkpoint/x`, Checkpoint: &volleyv1.Checkpoint{}})
	g := grantOf(2, 1, 0, 1)
	g.Attempt, g.Saved = 2, []uint64{0, 5}
	s.send(&volleyv1.ConnectResponse{Jobs: []*volleyv1.WorkerJob{job}, Grants: []*volleyv1.Grant{g}})
	l := newLedger(t)
	s.collect(l, true, "its end", func() bool { return l.finished(2) == 1 })
	if r := l.results[2][0]; r.outcome != volleyv1.Outcome_OUTCOME_UNSPECIFIED {
		t.Errorf("%+v", r)
	}
	if lr := s.savedReport(2); !lr.GetSavedHere() {
		t.Errorf("told %v", lr)
	}
}
