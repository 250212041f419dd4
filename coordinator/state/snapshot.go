// SPDX-License-Identifier: Apache-2.0

package state

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"slices"

	"google.golang.org/protobuf/encoding/protodelim"

	"github.com/volley-batch/volley/internal/job/inputtree"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Frozen is a copy of the state at one moment. It shares jobs and chunks with
// the state, which clones them before it writes to them again, so that Freeze
// costs a pointer for each job and not a byte for each task.
type Frozen struct {
	header   *journalv1.SnapshotHeader
	workers  []*journalv1.SnapshotWorker
	jobs     []*Job
	leases   []*journalv1.SnapshotLease
	queues   []*volleyv1.Queue
	pools    []*volleyv1.Pool
	images   []*volleyv1.Image
	weights  []*volleyv1.Share
	policy   *volleyv1.SharePolicy // nil: the defaults
	quotas   []*volleyv1.Quota
	accounts []*journalv1.SnapshotAccount
	limits   []*journalv1.SnapshotLimit
	outboxes []*journalv1.Outbox
	spots    []*journalv1.SnapshotSpotPool
	aws      []*journalv1.SnapshotFrame
	access   *journalv1.SnapshotAccess // nil: nothing

	definitions iter.Seq[*journalv1.SnapshotFrame]
	launches    []*journalv1.PoolLaunches
	schedules   []*volleyv1.ScheduleStatus
	receipts    []*journalv1.Receipt
	aged        []*journalv1.AgedJob
	keptTrees   map[uint64][]*inputtree.Tree   // by job
	preemptions *journalv1.SnapshotPreemptions // nil: there were none
	usage       *journalv1.SnapshotUsage       // nil: counting has not begun

	faultinject faultHooks
}

// Write writes the snapshot as a stream of frames.
func (f *Frozen) Write(w io.Writer) error {
	bw := bufio.NewWriterSize(w, 1<<16)
	frames := uint64(0)
	put := func(m *journalv1.SnapshotFrame) error {
		frames++
		_, err := protodelim.MarshalTo(bw, m)
		return err
	}
	if err := put(&journalv1.SnapshotFrame{Frame: &journalv1.SnapshotFrame_Header{Header: f.header}}); err != nil {
		return err
	}
	for _, m := range f.workers {
		if err := put(&journalv1.SnapshotFrame{Frame: &journalv1.SnapshotFrame_Worker{Worker: m}}); err != nil {
			return err
		}
	}
	for _, m := range f.weights {
		if err := put(&journalv1.SnapshotFrame{Frame: &journalv1.SnapshotFrame_Share{Share: m}}); err != nil {
			return err
		}
	}
	if f.policy != nil {
		if err := put(&journalv1.SnapshotFrame{Frame: &journalv1.SnapshotFrame_SharePolicy{SharePolicy: f.policy}}); err != nil {
			return err
		}
	}
	for _, q := range f.quotas {
		if err := put(&journalv1.SnapshotFrame{Frame: &journalv1.SnapshotFrame_Quota{Quota: q}}); err != nil {
			return err
		}
	}
	for _, m := range f.accounts {
		if err := put(&journalv1.SnapshotFrame{Frame: &journalv1.SnapshotFrame_Account{Account: m}}); err != nil {
			return err
		}
	}
	specs := newSpecWriter(f.header.GetVersion(), f.keptTrees)
	for _, j := range f.jobs {
		if err := put(&journalv1.SnapshotFrame{Frame: &journalv1.SnapshotFrame_Job{Job: specs.shortenJob(f.faultinject.snapshot(j.snapshot()), j)}}); err != nil {
			return err
		}
		if j.changedTags != nil {
			if err := put(&journalv1.SnapshotFrame{Frame: &journalv1.SnapshotFrame_JobTags{JobTags: &volleyv1.ChangeTagsRequest{Add: j.Tags()}}}); err != nil {
				return err
			}
		}
		for part := range slices.Chunk(j.AddedRecords(), addedPerFrame) {
			if err := put(&journalv1.SnapshotFrame{Frame: &journalv1.SnapshotFrame_AddedRecords{AddedRecords: &journalv1.SnapshotAddedRecords{Records: part}}}); err != nil {
				return err
			}
		}
		for part := range slices.Chunk(GainedUnits(j), unitsPerFrame) {
			if err := put(&journalv1.SnapshotFrame{Frame: &journalv1.SnapshotFrame_GainedUnits{GainedUnits: &volleyv1.UnitList{Units: part}}}); err != nil {
				return err
			}
		}
		for part := range slices.Chunk(j.HeldRows(), rowsPerFrame) {
			if err := put(&journalv1.SnapshotFrame{Frame: &journalv1.SnapshotFrame_HeldRows{HeldRows: part}}); err != nil {
				return err
			}
		}
		for _, base := range slices.Sorted(maps.Keys(j.chunks)) {
			if err := put(&journalv1.SnapshotFrame{Frame: &journalv1.SnapshotFrame_Chunk{Chunk: j.chunks[base].snapshot(base)}}); err != nil {
				return err
			}
		}
	}
	for _, m := range f.leases {
		if err := put(&journalv1.SnapshotFrame{Frame: &journalv1.SnapshotFrame_Lease{Lease: m}}); err != nil {
			return err
		}
	}
	for _, p := range f.pools {
		if err := put(&journalv1.SnapshotFrame{Frame: &journalv1.SnapshotFrame_Pool{Pool: p}}); err != nil {
			return err
		}
	}
	for _, p := range f.launches {
		if err := put(&journalv1.SnapshotFrame{Frame: &journalv1.SnapshotFrame_PoolLaunches{PoolLaunches: p}}); err != nil {
			return err
		}
	}
	for _, q := range f.queues {
		if err := put(&journalv1.SnapshotFrame{Frame: &journalv1.SnapshotFrame_Queue{Queue: &journalv1.SnapshotQueue{Queue: q}}}); err != nil {
			return err
		}
	}
	for _, img := range f.images {
		if err := put(&journalv1.SnapshotFrame{Frame: &journalv1.SnapshotFrame_Image{Image: img}}); err != nil {
			return err
		}
	}
	for _, l := range f.limits {
		if err := put(&journalv1.SnapshotFrame{Frame: &journalv1.SnapshotFrame_Limit{Limit: l}}); err != nil {
			return err
		}
	}
	for _, b := range f.outboxes {
		if err := put(&journalv1.SnapshotFrame{Frame: &journalv1.SnapshotFrame_Outbox{Outbox: b}}); err != nil {
			return err
		}
	}
	for _, p := range f.spots {
		if err := put(&journalv1.SnapshotFrame{Frame: &journalv1.SnapshotFrame_SpotPool{SpotPool: p}}); err != nil {
			return err
		}
	}
	for _, s := range SortSchedules(f.schedules) {
		if err := put(&journalv1.SnapshotFrame{Frame: &journalv1.SnapshotFrame_Schedule{Schedule: specs.shortenSchedule(s)}}); err != nil {
			return err
		}
	}
	for m := range f.definitions {
		if err := put(m); err != nil {
			return err
		}
	}
	for _, m := range f.aws {
		if err := put(m); err != nil {
			return err
		}
	}
	for _, r := range f.receipts {
		if err := put(&journalv1.SnapshotFrame{Frame: &journalv1.SnapshotFrame_Receipt{Receipt: r}}); err != nil {
			return err
		}
	}
	for _, job := range f.aged {
		if err := put(&journalv1.SnapshotFrame{Frame: &journalv1.SnapshotFrame_AgedJob{AgedJob: job}}); err != nil {
			return err
		}
	}
	if f.usage != nil {
		if err := put(&journalv1.SnapshotFrame{Frame: &journalv1.SnapshotFrame_Usage{Usage: f.usage}}); err != nil {
			return err
		}
	}
	if f.preemptions != nil {
		if err := put(&journalv1.SnapshotFrame{Frame: &journalv1.SnapshotFrame_Preemptions{Preemptions: f.preemptions}}); err != nil {
			return err
		}
	}
	if f.access != nil {
		if err := put(&journalv1.SnapshotFrame{Frame: &journalv1.SnapshotFrame_Access{Access: f.access}}); err != nil {
			return err
		}
	}
	if err := put(&journalv1.SnapshotFrame{Frame: &journalv1.SnapshotFrame_End{End: &journalv1.SnapshotEnd{Frames: frames}}}); err != nil {
		return err
	}
	return bw.Flush()
}

// ErrSnapshot: a snapshot cannot be read. The node must not start from it.
var ErrSnapshot = errors.New("unreadable snapshot")

// maxFrame bounds one frame: the spec of a job is the largest.
const maxFrame = 1 << 30

// rowsPerFrame is the most bytes of a map's rows in one frame. Nothing bounds the rows in the state
// while they cannot be moved to blobs.
const rowsPerFrame = 1 << 20

// Read makes a state from a snapshot.
func Read(r io.Reader) (*State, error) {
	br := bufio.NewReaderSize(r, 1<<16)
	s := New()
	specs := newSpecReader(&s.jobs)
	var job *Job
	var usage *journalv1.SnapshotUsage
	for frames := uint64(0); ; frames++ {
		var f journalv1.SnapshotFrame
		if err := (protodelim.UnmarshalOptions{MaxSize: maxFrame}).UnmarshalFrom(br, &f); err != nil {
			if errors.Is(err, io.EOF) {
				err = io.ErrUnexpectedEOF
			}
			return nil, fmt.Errorf("%w: frame %d: %w", ErrSnapshot, frames, err)
		}
		h, first := f.Frame.(*journalv1.SnapshotFrame_Header)
		if first != (frames == 0) {
			return nil, fmt.Errorf("%w: frame %d: it must begin with one header", ErrSnapshot, frames)
		}
		var err error
		switch m := f.Frame.(type) {
		case *journalv1.SnapshotFrame_Header:
			err = readHeader(s, h.Header)
		case *journalv1.SnapshotFrame_Worker:
			err = s.nodes.restore(m.Worker)
		case *journalv1.SnapshotFrame_Job:
			if err = specs.completeJob(m.Job); err == nil {
				job, err = s.lifecycle.restore(m.Job)
			}
		case *journalv1.SnapshotFrame_Chunk:
			err = readChunk(job, m.Chunk)
		case *journalv1.SnapshotFrame_AddedRecords:
			err = readAddedRecords(job, m.AddedRecords)
		case *journalv1.SnapshotFrame_GainedUnits:
			err = restoreGainedUnits(job, m.GainedUnits)
		case *journalv1.SnapshotFrame_HeldRows:
			err = readHeldRows(job, m.HeldRows)
		case *journalv1.SnapshotFrame_Lease:
			err = s.leases.restore(m.Lease)
		case *journalv1.SnapshotFrame_Queue:
			_, err = s.putQueue(&journalv1.QueuePut{Queue: m.Queue.GetQueue()})
		case *journalv1.SnapshotFrame_Pool:
			_, err = s.putPool(m.Pool)
		case *journalv1.SnapshotFrame_PoolLaunches:
			s.launches.restore(m.PoolLaunches)
		case *journalv1.SnapshotFrame_Share:
			_, err = s.changeShares(s.shares.putWeight(m.Share))
		case *journalv1.SnapshotFrame_SharePolicy:
			_, err = s.changeShares(s.shares.putPolicy(m.SharePolicy))
		case *journalv1.SnapshotFrame_Account:
			err = s.accounts.restore(m.Account)
		case *journalv1.SnapshotFrame_Quota:
			_, err = s.quotas.put(m.Quota)
		case *journalv1.SnapshotFrame_Preemptions:
			err = s.preemptions.restore(m.Preemptions)
		case *journalv1.SnapshotFrame_Definition:
			err = s.definitions.restore(m.Definition)
		case *journalv1.SnapshotFrame_PurgedDefinition:
			err = s.definitions.restorePurged(m.PurgedDefinition)
		case *journalv1.SnapshotFrame_JobTags:
			err = readJobTags(job, m.JobTags)
		case *journalv1.SnapshotFrame_Schedule:
			if err = specs.completeSchedule(m.Schedule); err == nil {
				s.schedules.store(m.Schedule)
			}
		case *journalv1.SnapshotFrame_Image:
			_, err = s.images.put(m.Image)
		case *journalv1.SnapshotFrame_Limit:
			err = s.limits.restore(m.Limit)
		case *journalv1.SnapshotFrame_Outbox:
			err = s.outboxes.restore(m.Outbox)
		case *journalv1.SnapshotFrame_SpotPool:
			err = s.nodes.spot.restore(m.SpotPool)
		case *journalv1.SnapshotFrame_Receipt:
			err = s.receipts.add(m.Receipt)
		case *journalv1.SnapshotFrame_Usage:
			usage = m.Usage
		case *journalv1.SnapshotFrame_AgedJob:
			s.aged.add(m.AgedJob)
		case *journalv1.SnapshotFrame_Access:
			err = s.access.restore(m.Access)
		case *journalv1.SnapshotFrame_AwsSettings, *journalv1.SnapshotFrame_AwsKey, *journalv1.SnapshotFrame_AwsRecord:
			err = s.aws.restore(&f)
		case *journalv1.SnapshotFrame_End:
			if m.End.GetFrames() != frames {
				return nil, fmt.Errorf("%w: it has %d frames and should have %d", ErrSnapshot, frames, m.End.GetFrames())
			}
			return s, finishRead(s, usage)
		default:
			err = fmt.Errorf("unknown kind %T", m)
		}
		if err != nil {
			return nil, fmt.Errorf("%w: frame %d: %w", ErrSnapshot, frames, err)
		}
	}
}

func readHeader(s *State, h *journalv1.SnapshotHeader) error {
	if v := h.GetVersion(); v < MinStamp || v > maxFormat {
		return fmt.Errorf("%w: format %d, this program reads %d to %d", ErrFormat, v, MinStamp, maxFormat)
	}
	s.format = max(h.GetVersion(), BaseFormat)
	s.accounts.inSnapshots = s.format >= FormatShares
	s.clusterID, s.step.now, s.jobs.nextID, s.leases.nextID, s.lifecycle.ended = h.GetClusterId(), h.GetTimeMs(), h.GetNextJob(), h.GetNextLease(), h.GetDone()
	return s.results.restore(h.GetRetired())
}

func readHeldRows(j *Job, rows []byte) error {
	if j == nil || j.records == nil {
		return errors.New("rows do not follow a map")
	}
	j.records.holdRows(rows)
	return nil
}

// finishRead rebuilds what is derived and not in a snapshot, and checks the invariants.
func finishRead(s *State, usage *journalv1.SnapshotUsage) error {
	for _, w := range s.workers.byNum[1:] {
		w.deviceTable.updateOvercommitted()
		w.updateFreeDevices()
		s.workers.updateOrder(w)
	}
	for _, id := range s.JobIDs() {
		s.lifecycle.updateLists(s.jobs.byID[id])
	}
	s.lines.finishEntry()
	s.jobs.finishChanges()
	if err := errors.Join(s.usage.restore(usage), s.CheckInvariants()); err != nil {
		return fmt.Errorf("%w: %w", ErrSnapshot, err)
	}
	return nil
}
