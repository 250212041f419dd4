// SPDX-License-Identifier: Apache-2.0

package jobresults

import (
	"cmp"
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/data/inventory"
	"github.com/volley-batch/volley/internal/job/reads"
	"github.com/volley-batch/volley/internal/job/tablespec"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// unitsPerMessage keeps a message at a few MiB.
const unitsPerMessage = 4096

// RunRecorder makes FollowPartsResponse.run for one PartFollower. Its methods do nothing on nil.
type RunRecorder struct {
	// HoldsBackRows is for the facts of the next round. It must not be newer than the units of that.
	HoldsBackRows bool

	engine request.Engine
	blobs  dataset.Blobs
	layout *sharding.Layout

	// The done records are listed as vouched for or as kept, unless their task has one result for all of them.
	vouched, kept *sharding.Bitmap
	// keptFromEarlier is nil before the first round.
	keptFromEarlier *sharding.Bitmap
	// hasChangedInput was the job's in the last round. regroups says that this round must send all receipts again.
	hasChangedInput, regroups bool

	// sentFacts has the newest lists that were sent. The rest is for the next message.
	sentFacts              *volleyv1.RunFacts
	spec                   []byte
	facts                  *volleyv1.RunFacts
	receipts, keptReceipts inventory.ReceiptList
	unsentUnits            []*volleyv1.Unit
	// gained counts the gained units that were sent or are in unsentUnits.
	gained int
}

// NewRunRecorder is for a map whose tasks write its table.
func NewRunRecorder(eng request.Engine, blobs dataset.Blobs, spec *volleyv1.JobSpec, set *dataset.Set) (*RunRecorder, error) {
	planned, _ := set.Units()
	described, err := proto.MarshalOptions{Deterministic: true}.Marshal(tablespec.Describe(spec))
	return &RunRecorder{engine: eng, blobs: blobs, layout: set.Layout(), spec: described, unsentUnits: slices.Clip(planned)}, err
}

func (r *RunRecorder) growTo(set *dataset.Set) {
	if r == nil {
		return
	}
	_, gained := set.Units()
	r.layout = set.Layout()
	r.unsentUnits = append(r.unsentUnits, gained[r.gained:]...)
	r.gained = len(gained)
	if r.keptFromEarlier != nil {
		r.keptFromEarlier.Grow(set.Records())
	}
}

func (r *RunRecorder) hasManyUnsentUnits() bool {
	return r != nil && len(r.unsentUnits) > unitsPerMessage
}

// takeUnits returns an update that has only the next units.
func (r *RunRecorder) takeUnits() *volleyv1.TableRun {
	count := min(len(r.unsentUnits), unitsPerMessage)
	if count == 0 {
		return nil
	}
	list, _ := proto.Marshal(&volleyv1.UnitList{Units: r.unsentUnits[:count]}) // they were decoded before
	r.unsentUnits = r.unsentUnits[count:]
	return &volleyv1.TableRun{Units: [][]byte{list}}
}

// BeginRound comes after the states of the records were read, so that the facts cover all that are done.
func (r *RunRecorder) BeginRound(ctx context.Context, progress *Progress, states *RecordStates, isLast bool) error {
	keptDone := false
	if err := ViewEarlierJob(ctx, r.engine, progress.ID, func(j *state.Job) {
		keptDone = j.KeptDone
		r.noteFacts(j)
	}); err != nil {
		return err
	}
	if r.keptFromEarlier == nil {
		r.keptFromEarlier = sharding.NewBitmap(r.layout.Records())
		if keptDone {
			if err := AddEarlierRecords(ctx, r.blobs, states.Earlier, r.keptFromEarlier, r.layout.Records()); err != nil {
				return err
			}
		}
	}
	r.kept = r.keptFromEarlier.Clone()
	if progress.InputsChanged {
		r.kept.Union(RecordsOfTasks(r.layout, progress.UnaffectedTasks()).Complement())
	}
	r.regroups = progress.InputsChanged && (isLast || !r.hasChangedInput)
	r.hasChangedInput = progress.InputsChanged
	r.vouched = r.kept.Complement()
	if progress.Spec.GetSpace().GetMap().GetServe() || r.layout.Tasks() == r.layout.Records() {
		return nil
	}
	withResult, err := TasksWithResult(ctx, r.engine, progress)
	if err != nil {
		return err
	}
	whole := RecordsOfTasks(r.layout, withResult)
	r.vouched.Subtract(whole)
	r.kept.Subtract(whole)
	return nil
}

func (r *RunRecorder) noteFacts(j *state.Job) {
	all := &volleyv1.RunFacts{NodeFacts: state.NodeFactsOf(j)}
	if record := reads.MergeAll(state.ReadsOf(j)); record != nil {
		all.Reads = []*volleyv1.Reads{record}
	}
	r.facts = &volleyv1.RunFacts{
		CreatedAt: j.Created, StartedAt: j.Started, SeenAt: cmp.Or(j.Stopped, time.Now().UnixMilli()),
		Reuses: j.RecordCounts().GetReused() > 0, IsFresh: !j.WasSubmittedWithReuse(), HoldsBackRows: r.HoldsBackRows,
	}
	if !proto.Equal(all, r.sentFacts) {
		r.sentFacts = proto.CloneOf(all)
		r.facts.Reads = slices.Clip(r.sentFacts.GetReads())
		r.facts.NodeFacts = slices.Clip(r.sentFacts.GetNodeFacts())
	}
}

func (r *RunRecorder) needsAllReceipts() bool { return r != nil && r.regroups }

// addReceipt takes that of done records.
func (r *RunRecorder) addReceipt(receipt inventory.ReceiptRun) {
	if r == nil {
		return
	}
	receipt.Digest = "" // the folder has the part itself
	for part := range receipt.Among(r.vouched) {
		r.receipts.Add(part)
	}
	for part := range receipt.Among(r.kept) {
		r.keptReceipts.Add(part)
	}
}

func (r *RunRecorder) dropReceipts() {
	if r != nil {
		r.receipts = inventory.ReceiptList{}
		r.keptReceipts = inventory.ReceiptList{}
	}
}

// takeUpdate returns what is new since its last call.
func (r *RunRecorder) takeUpdate(startsOver bool) *volleyv1.TableRun {
	if r == nil {
		return nil
	}
	update := &volleyv1.TableRun{Spec: r.spec, Facts: r.facts, StartsOver: startsOver, Receipts: r.receipts.Encode(), KeptReceipts: r.keptReceipts.Encode()}
	update.Units = r.takeUnits().GetUnits()
	r.spec = nil
	r.facts = nil
	r.dropReceipts()
	return update
}
