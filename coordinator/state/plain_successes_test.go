// SPDX-License-Identifier: Apache-2.0

package state

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/internal/testing/longtest"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestPlainSuccessesAreRecordedLikeOthers gives two states the same results: one in runs, the other task by task,
// which never takes recordPlainSuccesses. Their snapshots and events must be the same.
func TestPlainSuccessesAreRecordedLikeOthers(t *testing.T) {
	t.Parallel()
	const size = 3*chunkLen + 17
	for seed := range uint64(longtest.Size(20, 60)) {
		rng := rand.New(rand.NewPCG(seed, 1))
		inRuns, oneByOne := New(), New()
		now := int64(1_000_000)
		apply := func(entry func(split bool) *journalv1.Entry) {
			t.Helper()
			now += 10
			var snapshots [2]bytes.Buffer
			var events [2][]string
			for n, s := range []*State{inRuns, oneByOne} {
				e := entry(s == oneByOne)
				e.TimeMs = now
				if _, _, err := s.Apply(e); err != nil {
					t.Fatalf("seed %d: %v", seed, err)
				}
				for _, event := range s.Events() {
					events[n] = append(events[n], fmt.Sprint(event.Job, event.Tasks, event.from, event.to, event.Attempt, event.exit, event.Reason))
				}
				if s.Freeze().Write(&snapshots[n]) != nil || s.CheckInvariants() != nil {
					t.Fatalf("seed %d: no snapshot, or %v", seed, s.CheckInvariants())
				}
			}
			if diff := cmp.Diff(events[1], events[0]); diff != "" || !bytes.Equal(snapshots[0].Bytes(), snapshots[1].Bytes()) {
				t.Fatalf("seed %d: the states differ after %v\n%s", seed, entry(false), diff)
			}
		}
		price := float64(seed % 2)
		apply(func(bool) *journalv1.Entry {
			return &journalv1.Entry{Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{Hello: &volleyv1.Hello{
				NodeId: "n", Name: "n", Epoch: 1, Capacity: &volleyv1.Resources{CpuMilli: 64_000}, Machine: &volleyv1.Machine{PricePerHour: price},
			}}}}
		})
		submit := func(depends ...*journalv1.Depend) {
			apply(func(bool) *journalv1.Entry {
				return &journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{
					Size: size, Array: true, DependsOn: depends, Tally: true, Spec: &volleyv1.JobSpec{Name: "j", Retry: &volleyv1.Retry{Attempts: 2}},
				}}}
			})
		}
		if submit(); seed%5 == 4 {
			submit(&journalv1.Depend{Job: 1, Type: nToN})
		}
		for seq := uint64(0); inRuns.Job(1).Ready() > 0; {
			runs, attempt := inRuns.Job(1).NextReady(1 + rng.Uint64N(size))
			apply(func(bool) *journalv1.Entry {
				g := &journalv1.Grant{NodeId: "n", Job: 1, Attempt: attempt, Parallel: 64}
				for _, r := range runs {
					g.Runs = append(g.Runs, r.First, r.Count)
				}
				return &journalv1.Entry{Op: &journalv1.Entry_Grant{Grant: g}}
			})
			for _, r := range runs {
				for first := r.First; first < r.End(); {
					count, columns := 1+rng.Uint64N(r.End()-first), rng.Uint64()
					seq++
					apply(func(split bool) *journalv1.Entry {
						lr := randomResults(rand.New(rand.NewPCG(columns, 2)), now, first, count, split)
						if lr.LeaseId = inRuns.LastLease(); first+count+3 < r.End() {
							lr.Started = []uint64{first + count + columns%3, 1}
						}
						report := &volleyv1.Report{Seq: seq, Leases: []*volleyv1.LeaseReport{lr}}
						return &journalv1.Entry{Op: &journalv1.Entry_WorkerReport{WorkerReport: &journalv1.WorkerReport{NodeId: "n", Epoch: 1, Session: 1, Report: report}}}
					})
					first += count
				}
			}
		}
		if j := inRuns.Job(1); !j.Terminal() || j.succeeded < size/2 || (j.cost.total > 0) != (price > 0) {
			t.Errorf("seed %d: %d tasks have succeeded, at a cost of %v: %v", seed, j.succeeded, j.cost.total, j.Proto())
		}
	}
}

// randomResults are mostly plain successes. With split each task is a run of its own.
func randomResults(rng *rand.Rand, now int64, first, count uint64, split bool) *volleyv1.LeaseReport {
	lr := &volleyv1.LeaseReport{Finished: []uint64{first, count}}
	if split {
		lr.Finished = nil
	}
	kind := rng.IntN(8)
	for n := range count {
		if split {
			lr.Finished = append(lr.Finished, first+n, 1)
		}
		lr.StartMs, lr.DurationUs = append(lr.StartMs, rng.Int64N(7)-3), append(lr.DurationUs, rng.Uint64N(1<<32))
		switch kind {
		case 0:
			lr.Outcome = append(lr.Outcome, uint32(volleyv1.Outcome_OUTCOME_FAILED)*uint32(n/5%2)*uint32(min(1, 40/(n+1))))
		case 1:
			lr.Output = append(lr.Output, []byte("{}"))
		case 2, 3, 4:
			lr.PeakKib, lr.CpuMs = append(lr.PeakKib, rng.Uint64N(1<<33)), append(lr.CpuMs, rng.Uint64N(1000))
		}
	}
	lr.StartMs[0] += now
	return lr
}
