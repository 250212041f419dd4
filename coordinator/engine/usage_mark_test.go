// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"testing"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
)

func TestMarksTellQuietTimesFromOutages(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{CountUsage: true})
	passQuietly := func() {
		for range 600 {
			r.now = r.now.Add(time.Second)
			r.core.Tick(r.wall())
			r.commit()
		}
	}
	r.do(submit("waits"))
	r.commit()
	passQuietly()
	r.now = r.now.Add(7 * 24 * time.Hour)
	if err := r.mem.Close(); err != nil {
		t.Fatal(err)
	}
	r.open()
	r.do(cancel(1))
	r.commit()
	last := r.core.State().Now()
	passQuietly()
	if r.core.State().Now() != last {
		t.Error("a cluster without jobs writes entries")
	}
	waited := uint64(0)
	for _, days := range r.core.State().Usage().Days(r.wall().UnixMilli()) {
		for _, day := range days {
			waited += day.Amounts[state.WaitedMS]
		}
	}
	if waited != 600_000 {
		t.Errorf("the job has waited %d ms, want the ten minutes with a leader", waited)
	}
}
