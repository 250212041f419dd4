// SPDX-License-Identifier: Apache-2.0

package jobresults

import (
	"context"
	"slices"

	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/data/inventory"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// maxSelectedRuns bounds the receipts in one message.
const maxSelectedRuns = 1 << 15

// PartFollower turns the receipts of a running map into the messages of FollowParts. It reads each receipt once, unless
// a record gets a second one, as when a whole shard runs again. It holds a few bits for each record.
type PartFollower struct {
	// Run describes the job in the messages, unless it is nil. It must have begun each round before SendNew.
	Run *RunRecorder

	blobs   dataset.Blobs
	records uint64
	send    func(*volleyv1.FollowPartsResponse) error

	cursor RowCursor
	// seen are the records with a receipt, nil before the first round, and repeated those with several.
	seen, repeated *sharding.Bitmap
	// early are receipts that were read before their records were done.
	early []inventory.ReceiptRun
	// ahead are those of records that the map did not have yet when the round began.
	ahead []inventory.ReceiptRun

	// unsent is the next message, with so many receipts.
	unsent  *volleyv1.FollowPartsResponse
	runs    int
	sendErr error
}

// NewPartFollower is for a map with so many records.
func NewPartFollower(blobs dataset.Blobs, records uint64, send func(*volleyv1.FollowPartsResponse) error) *PartFollower {
	return &PartFollower{blobs: blobs, records: records, send: send, repeated: sharding.NewBitmap(records), unsent: &volleyv1.FollowPartsResponse{StartsOver: true}}
}

// GrowTo comes before each round of a map that gains units.
func (f *PartFollower) GrowTo(set *dataset.Set) {
	f.records = set.Records()
	f.repeated.Grow(f.records)
	if f.seen != nil {
		f.seen.Grow(f.records)
	}
	f.Run.growTo(set)
}

// SendNew sends the rows of the records that have become done. Unless the round is the last, it ends with caught_up.
func (f *PartFollower) SendNew(ctx context.Context, states *RecordStates, isLast bool) error {
	earlier, early := states.Earlier, f.early
	if f.seen == nil {
		f.seen = sharding.NewBitmap(f.records)
	} else {
		earlier = nil
	}
	f.early = nil
	for _, r := range early {
		f.selectDone(r, states.Done)
	}
	hasRepeats := false
	ahead := f.ahead
	f.ahead = nil
	take := func(r inventory.ReceiptRun) {
		if r.RecordRun().End() > f.records {
			f.ahead = append(f.ahead, r)
			return
		}
		for again := range f.seen.RunsIn(r.RecordRun()) {
			f.repeated.Add(again)
			hasRepeats = true
		}
		f.seen.Add(r.RecordRun())
		if !hasRepeats {
			f.selectDone(r, states.Done)
		}
	}
	err := EachReceipt(ctx, f.blobs, earlier, nil, f.records, take)
	for _, r := range ahead {
		take(r)
	}
	if err == nil {
		err = f.cursor.eachNewReceipt(ctx, f.blobs, states.Chunks, take)
	}
	if err == nil && (hasRepeats || f.Run.needsAllReceipts()) {
		err = f.startOver(ctx, states)
	}
	if err != nil {
		return err
	}
	f.unsent.CaughtUp = !isLast
	f.flush()
	return f.sendErr
}

// startOver selects the rows of all done records anew, by the last receipt of each.
func (f *PartFollower) startOver(ctx context.Context, states *RecordStates) error {
	f.unsent, f.runs, f.early = &volleyv1.FollowPartsResponse{StartsOver: true}, 0, nil
	f.Run.dropReceipts()
	single, undecided := f.repeated.Complement(), f.repeated.Clone()
	var rivals []inventory.ReceiptRun
	err := EachReceipt(ctx, f.blobs, states.Earlier, states.Chunks, f.records, func(r inventory.ReceiptRun) {
		for records := range single.RunsIn(r.RecordRun()) {
			f.selectDone(r.OfRecords(records), states.Done)
		}
		if undecided.Count(r.RecordRun()) > 0 {
			rivals = append(rivals, r)
		}
	})
	for _, r := range slices.Backward(rivals) {
		for records := range undecided.RunsIn(r.RecordRun()) {
			f.selectDone(r.OfRecords(records), states.Done)
		}
		undecided.Remove(r.RecordRun())
	}
	return err
}

// selectDone selects the rows of a receipt's done records, and keeps the rest for the next round.
func (f *PartFollower) selectDone(r inventory.ReceiptRun, done *sharding.Bitmap) {
	next := r.FirstRecord
	keepUpTo := func(end uint64) {
		if next < end {
			f.early = append(f.early, r.OfRecords(sharding.Run{First: next, Count: end - next}))
		}
	}
	for records := range done.RunsIn(r.RecordRun()) {
		keepUpTo(records.First)
		f.selectRows(r.OfRecords(records))
		next = records.End()
	}
	keepUpTo(r.RecordRun().End())
}

func (f *PartFollower) selectRows(r inventory.ReceiptRun) {
	if f.runs == maxSelectedRuns {
		f.flush()
	}
	f.runs++
	f.Run.addReceipt(r)
	if r.Rows == 0 {
		return
	}
	if n := len(f.unsent.Parts); n == 0 || f.unsent.Parts[n-1].GetPart() != r.Part {
		f.unsent.Parts = append(f.unsent.Parts, &volleyv1.PartSelection{Part: r.Part, Digest: []byte(r.Digest), FirstRecord: r.FirstRecord})
	}
	s := f.unsent.Parts[len(f.unsent.Parts)-1]
	selected := r.RowRun()
	s.FirstRecord = min(s.FirstRecord, r.FirstRecord)
	if n := len(s.Rows); n > 0 && s.Rows[n-2]+s.Rows[n-1] == selected.First {
		s.Rows[n-1] += selected.Count
		return
	}
	s.Rows = append(s.Rows, selected.First, selected.Count)
}

func (f *PartFollower) flush() {
	for f.sendErr == nil && f.Run.hasManyUnsentUnits() {
		f.sendErr = f.send(&volleyv1.FollowPartsResponse{Run: f.Run.takeUnits()})
	}
	f.unsent.Run = f.Run.takeUpdate(f.unsent.GetStartsOver())
	if f.sendErr == nil {
		f.sendErr = f.send(f.unsent)
	}
	f.unsent, f.runs = &volleyv1.FollowPartsResponse{}, 0
}
