// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"context"
	"fmt"
	"io"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/data/inventory"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// cutRanges returns the units of a source in the order of some listing, and the keys of their records.
func (l *forgetfulLab) cutRanges(rng *rand.Rand, source records) (units []*volleyv1.Unit, keys []uint64) {
	ranges := [][]uint64{nil}
	for _, key := range slices.Sorted(maps.Keys(source)) {
		ranges[len(ranges)-1] = append(ranges[len(ranges)-1], key)
		if key%5 == 0 || rng.IntN(20) == 0 {
			ranges = append(ranges, nil)
		}
	}
	rng.Shuffle(len(ranges), func(a, b int) { ranges[a], ranges[b] = ranges[b], ranges[a] })
	for _, own := range slices.DeleteFunc(ranges, func(own []uint64) bool { return len(own) == 0 }) {
		units = append(units, &volleyv1.Unit{
			Name: fmt.Sprintf("%04d", own[0]), LastName: fmt.Sprintf("%04d", own[len(own)-1]), Records: uint64(len(own)),
			Keys:       l.storePiece(own, func(key uint64) uint64 { return key }),
			Identities: l.storePiece(own, func(key uint64) uint64 { return (key+1)<<32 | source[key] }),
		})
		keys = append(keys, own...)
	}
	return units, keys
}

// submitWhileListing is submit for a job that begins with one range. Its message says that it holds back its rows.
func (l *forgetfulLab) submitWhileListing(rng *rand.Rand, source records, adds bool) *plannedJob {
	l.Helper()
	units, keys := l.cutRanges(rng, source)
	data := &volleyv1.DataSet{Units: &volleyv1.UnitPlan{IsOpen: true, HoldsBackRows: true}}
	spec := &volleyv1.JobSpec{Results: &volleyv1.ResultTable{Adds: adds}, Space: &volleyv1.Space{Kind: &volleyv1.Space_Map{Map: &volleyv1.Map{Data: data}}}}
	l.clock++
	l.job++
	run := &volleyv1.TableRun{StartsOver: true, Facts: &volleyv1.RunFacts{CreatedAt: l.clock, HoldsBackRows: true}, Units: make([][]byte, 1)}
	var err error
	run.Spec, err = proto.Marshal(spec)
	l.must(err)
	run.Units[0], err = proto.Marshal(&volleyv1.UnitList{Units: units})
	l.must(err)
	j := &plannedJob{options: l.options(), message: &volleyv1.FollowPartsResponse{StartsOver: true, Run: run}}
	j.options.SubmittedAt = l.clock
	j.options.Adds = adds
	j.options.Spec = dataset.SpecWithUnits(spec, units[:1])
	j.options.HasProgramOf = func(*volleyv1.JobSpec) bool { return true }
	j.options.ReadBlob = func(_ context.Context, digest []byte, w io.Writer) error {
		_, err := w.Write(l.blobs[string(digest)])
		return err
	}
	opened, err := Open(l.Context(), j.options.Options)
	l.must(err)
	var reusedRuns []int64
	for _, r := range opened.History.Runs {
		reusedRuns = append(reusedRuns, r.GetFacts().GetCreatedAt())
	}
	l.must(opened.Ranges.Begin(l.Context(), reusedRuns, nil))
	done := map[uint64]bool{}
	for some := range slices.Chunk(units, 3) {
		_, receipts, err := opened.Ranges.Match(l.Context(), some, nil)
		l.must(err)
		l.must(inventory.EachReceipt(receipts, func(r inventory.ReceiptRun) {
			for n := range r.Records {
				done[r.FirstRecord+n] = true
				j.addReceipt(inventory.ReceiptRun{FirstRecord: r.FirstRecord + n, Receipt: r.Slice(n, 1)})
			}
		}))
	}
	_, j.dropped, err = opened.Ranges.Finish(l.Context())
	l.must(err)
	l.runTasks(j, keys, source, done)
	return j
}

func TestRowsAreFoundDuringTheListingAndChangeAfterIt(t *testing.T) {
	t.Parallel()
	for seed := range uint64(6) {
		rng := rand.New(rand.NewPCG(seed, 0))
		l := newForgetfulLab(t, t.TempDir())
		table := records{}
		// staged has what the last job has done, if it was stopped before the end of its listing.
		var staged records
		for range 8 {
			source := drawSource(rng)
			adds := rng.IntN(3) == 0
			j := l.submitWhileListing(rng, source, adds)
			for _, key := range j.computed {
				for _, known := range []records{table, staged} {
					if version, isKnown := known[key]; isKnown && version == source[key] {
						t.Fatalf("seed %d: record %d was computed again", seed, key)
					}
				}
			}
			l.publish(j, math.MaxInt64)
			l.wantRecords(table)
			staged = source
			if rng.IntN(3) == 0 {
				other := records{1000 + l.job: 1}
				l.run(other, true)
				maps.Copy(table, other)
				l.wantRecords(table)
				continue
			}
			staged = nil
			j.message.Run.Facts.HoldsBackRows = false
			l.publish(j, math.MaxInt64)
			next := records{}
			if adds {
				next = maps.Clone(table)
			}
			maps.Copy(next, source)
			l.wantRecords(next)
			dropped := uint64(0)
			for key, version := range table {
				if now, stays := next[key]; !stays || now != version {
					dropped += version % 3
				}
			}
			if j.dropped != dropped {
				t.Errorf("seed %d: %d dropped rows were announced, want %d", seed, j.dropped, dropped)
			}
			table = next
		}
	}
}

func TestRestoreLeavesOutRowsThatWereHeldBack(t *testing.T) {
	t.Parallel()
	l := newForgetfulLab(t, t.TempDir())
	l.run(records{1: 1, 2: 1}, false)
	l.run(records{1: 1}, false)
	l.publish(l.submitWhileListing(rand.New(rand.NewPCG(1, 0)), records{1: 2}, false), math.MaxInt64)
	l.restoreNewest()
	l.wantRecords(records{1: 1, 2: 1})
}
