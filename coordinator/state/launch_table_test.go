// SPDX-License-Identifier: Apache-2.0

package state

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"testing"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Each launch has two machines at 3 an hour, for the first half of an hour.
func TestCostOutlivesHistoryOfLaunches(t *testing.T) {
	t.Parallel()
	s, now := New(), int64(0)
	applyEntry := func(want error, e *journalv1.Entry) {
		t.Helper()
		e.TimeMs = now
		if _, _, err := s.Apply(e); !errors.Is(err, want) {
			t.Fatalf("%v: %v, want %v", e, err, want)
		}
	}
	applyEntry(nil, &journalv1.Entry{Op: &journalv1.Entry_PoolPut{PoolPut: &volleyv1.Pool{Name: "p", Provider: &volleyv1.Provider{}}}})
	const launches = keptLaunches + 10
	for i := range launches {
		id := fmt.Sprint("l", i)
		request := &journalv1.Entry{Op: &journalv1.Entry_LaunchRequest{LaunchRequest: &volleyv1.Launch{Id: id, Pool: "p", Machines: 2, Offer: &volleyv1.Offer{PricePerHour: 3}}}}
		hello := &journalv1.Entry{Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{Hello: &volleyv1.Hello{NodeId: id, Epoch: 1, LaunchId: id}}}}
		end := &journalv1.Entry{Op: &journalv1.Entry_LaunchChange{LaunchChange: &journalv1.LaunchChange{Id: id, State: volleyv1.LaunchState_LAUNCH_STATE_ENDED}}}
		now += hourMS / 2
		applyEntry(nil, request)
		applyEntry(ErrExists, request)
		applyEntry(nil, hello)
		now += hourMS / 2
		applyEntry(nil, end)
		applyEntry(ErrNotFound, end)
		applyEntry(ErrConflict, hello)
	}
	var snapshot bytes.Buffer
	if err := s.Freeze().Write(&snapshot); err != nil {
		t.Fatal(err)
	}
	s, err := Read(&snapshot)
	if err != nil {
		t.Fatal(err)
	}
	if kept, nodes := len(s.Launches().OfPool("p")), len(s.Workers()); kept != keptLaunches || nodes != keptLaunches || s.Format() != 8 {
		t.Errorf("%d launches and %d nodes are kept, in format %d", kept, nodes, s.Format())
	}
	for hoursLater, want := range map[int64]float64{0: 72, 20: 12, 24: 0} {
		info := &volleyv1.PoolInfo{Pool: &volleyv1.Pool{Name: "p"}}
		s.Launches().Describe(info, now+hoursLater*hourMS)
		if info.Cost != 3*launches || info.MachineMs != launches*hourMS || math.Abs(info.CostLastDay-want) > 1e-9 {
			t.Errorf("%d hours later: %v, want %v in the last day", hoursLater, info, want)
		}
	}
}
