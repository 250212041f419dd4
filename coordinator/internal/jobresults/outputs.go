// SPDX-License-Identifier: Apache-2.0

package jobresults

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"

	"github.com/volley-batch/volley/coordinator/blob"
	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/data/bundle"
	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/data/rows"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// OutputStore moves the results that tasks report from the state into blobs,
// and reads them back.
type OutputStore struct {
	engine request.Engine
	// Blobs reads a blob, also one that only another coordinator has.
	Blobs dataset.Blobs
	store *blob.Store
	peers Replicator // nil for a single coordinator
}

// Replicator copies blobs to the other coordinators.
type Replicator interface {
	// Replicate returns once a majority of the coordinators has each of the blobs.
	Replicate(ctx context.Context, digests [][]byte) error
}

// NewOutputStore returns a store that reads through blobs, and writes to store and peers. peers may be nil.
func NewOutputStore(eng request.Engine, blobs dataset.Blobs, store *blob.Store, peers Replicator) *OutputStore {
	return &OutputStore{engine: eng, Blobs: blobs, store: store, peers: peers}
}

// KeepBlob protects a blob from collection, like one that was just stored.
func (s *OutputStore) KeepBlob(digest []byte) error {
	_, err := s.store.Keep(digest)
	return err
}

// The outputs that tasks report stay in the state until they add up. Then they
// move into blobs and the state keeps their location, because every local
// command loads the whole state.
const (
	// packThreshold is the total bytes of outputs from which packing pays off.
	packThreshold = 2 << 20
	// PackSize is the approximate size of one blob. The whole blob is hashed at
	// its first read after a start.
	PackSize = 8 << 20
	// rowsThreshold is the bytes of rows from which a map that runs gets a blob
	// for them. The rows of maps that have ended move when they add up to it.
	rowsThreshold = 1 << 20
	// minPackedRows is the least bytes of rows that are worth a file.
	minPackedRows = 4 << 10
)

// Pack moves task outputs and rows from the state into blobs if there are enough of
// them, and returns the bytes moved. progress, if not nil, is called after each
// blob. Calls must not overlap.
//
// Each blob is durable before the entry that refers to it, and the outputs stay
// in the state until then. A process that is killed midway loses nothing, and
// the next one continues.
func (s *OutputStore) Pack(ctx context.Context, progress func(moved, total uint64)) (uint64, error) {
	if s.engine.CheckSpace() != nil {
		return 0, nil // packing needs disk space before it frees any
	}
	var ids []uint64
	if err := s.engine.ViewLocal(ctx, func(st *state.State) { ids = slices.Collect(st.JobIndex().HoldingResults().All()) }); err != nil {
		return 0, err
	}
	var held []state.HeldOutput
	var ofMaps []heldRows
	for len(ids) > 0 { // several jobs per view, or one with a million tasks
		if err := s.engine.ViewLocal(ctx, func(st *state.State) {
			for walked := uint64(0); len(ids) > 0 && walked < BlocksPerView*BlockSize; ids = ids[1:] {
				if j := st.Job(ids[0]); j != nil {
					held = j.AppendHeld(held, state.MinMovedOutput)
					if b := j.HeldRows(); len(b) >= rowsThreshold || j.Terminal() && len(b) >= minPackedRows {
						ofMaps = append(ofMaps, heldRows{j.ID, b})
					}
					walked += max(j.Size, leastWalked)
				}
			}
		}); err != nil {
			return 0, err
		}
	}
	moved, err := s.packRows(ctx, ofMaps)
	if err != nil {
		return moved, fmt.Errorf("store the rows of maps: %w", err)
	}
	n, err := s.packOutputs(ctx, held, progress)
	return moved + n, err
}

// heldRows are the rows of a job that are in the state.
type heldRows struct {
	job  uint64
	rows []byte
}

// packRows moves the rows of each job into blobs, if there are enough in all.
func (s *OutputStore) packRows(ctx context.Context, held []heldRows) (moved uint64, err error) {
	size := 0
	for _, h := range held {
		size += len(h.rows)
	}
	if size < rowsThreshold {
		return 0, nil
	}
	for _, h := range held {
		// All blobs are journaled together. A commit for each falls behind a fast map, and snapshots then copy the backlog.
		var commands []engine.Command
		for part := range rows.Split(h.rows, PackSize) {
			op := &journalv1.StoreRows{Job: h.job, Length: uint64(len(part)), Sum: state.OutputSum(part)}
			if op.Digest, err = s.PutBlob(ctx, part); err != nil {
				return moved, err
			}
			commands = append(commands, engine.Command{Entry: &journalv1.Entry{Op: &journalv1.Entry_StoreRows{StoreRows: op}}})
		}
		for i, outcome := range s.engine.DoAll(ctx, commands) {
			if outcome.Err != nil {
				return moved, outcome.Err
			}
			moved += commands[i].Entry.GetStoreRows().GetLength()
		}
	}
	return moved, nil
}

// RowBlobs returns the digests of blobs that have the rows of a job, in order.
// It writes those for the rows that are held, which stay in the state as well.
func (s *OutputStore) RowBlobs(ctx context.Context, chunks []state.RowChunk) (digests [][]byte, _ error) {
	for _, c := range chunks {
		if c.Digest != "" {
			digests = append(digests, []byte(c.Digest))
		}
		for part := range rows.Split(c.Held, PackSize) {
			digest, err := s.PutBlob(ctx, part)
			if err != nil {
				return nil, fmt.Errorf("store the rows of a map: %w", err)
			}
			digests = append(digests, digest)
		}
	}
	return digests, nil
}

// PutBlob stores the parts as one blob and returns its digest. The blob is
// durable, in a cluster on a majority. It is collected like an upload unless a
// job refers to it.
func (s *OutputStore) PutBlob(ctx context.Context, parts ...[]byte) ([]byte, error) {
	return s.WriteBlob(ctx, func(w io.Writer) error {
		for _, b := range parts {
			if _, err := w.Write(b); err != nil {
				return err
			}
		}
		return nil
	})
}

// WriteBlob is PutBlob for content that is not in memory. It calls write twice.
func (s *OutputStore) WriteBlob(ctx context.Context, write func(io.Writer) error) ([]byte, error) {
	h := sha256.New()
	if err := write(h); err != nil {
		return nil, err
	}
	digest := h.Sum(nil)
	w, err := s.store.Create(digest)
	if err != nil {
		return nil, err
	}
	if err := write(w); err != nil {
		w.Abort()
		return nil, err
	}
	if err := w.Commit(); err != nil {
		return nil, err
	}
	if s.peers != nil {
		if err := s.peers.Replicate(ctx, [][]byte{digest}); err != nil {
			return nil, err
		}
	}
	return digest, nil
}

// packOutputs moves outputs into blobs, if there are enough.
func (s *OutputStore) packOutputs(ctx context.Context, held []state.HeldOutput, progress func(moved, total uint64)) (uint64, error) {
	var size, moved uint64
	for i := range held {
		size += uint64(len(held[i].Output))
	}
	if size < packThreshold {
		return 0, nil
	}
	for len(held) > 0 {
		n, part := 0, 0
		for n < len(held) && part < PackSize {
			part += len(held[n].Output)
			n++
		}
		if err := s.packBlob(ctx, held[:n]); err != nil {
			return moved, fmt.Errorf("store the results of tasks: %w", err)
		}
		moved += uint64(part)
		if progress != nil {
			progress(moved, size)
		}
		clear(held[:n]) // free what was moved at once
		held = held[n:]
	}
	return moved, nil
}

// packBlob writes outputs into one blob and then removes them from the state.
func (s *OutputStore) packBlob(ctx context.Context, held []state.HeldOutput) (err error) {
	op := &journalv1.StoreOutputs{Outputs: make([]uint64, 0, 5*len(held))}
	parts, at := make([][]byte, len(held)), uint64(0)
	for i, o := range held {
		parts[i] = o.Output
		op.Outputs = append(op.Outputs, o.Job, o.Index, at, uint64(len(o.Output)), state.OutputSum(o.Output))
		at += uint64(len(o.Output))
	}
	if op.Digest, err = s.PutBlob(ctx, parts...); err != nil {
		return err
	}
	_, err = s.engine.Do(ctx, &journalv1.Entry{Op: &journalv1.Entry_StoreOutputs{StoreOutputs: op}})
	return err
}

// Fill reads the outputs into their rows, outside the engine. A row whose
// output is lost says so in its last attempt's reason.
func (s *OutputStore) Fill(ctx context.Context, stored StoredOutputs) {
	_ = s.fillAndCheck(ctx, stored)
}

// fillAndCheck is Fill, and also returns an error if an output is missing.
func (s *OutputStore) fillAndCheck(ctx context.Context, stored StoredOutputs) (missing error) {
	if len(stored) == 0 {
		return nil
	}
	files := s.NewReader()
	defer files.Close()
	for _, r := range stored {
		b, err := files.Read(ctx, r.at)
		if err == nil {
			state.SetResult(r.task, b)
			continue
		}
		if n := len(r.task.GetAttempts()); n > 0 {
			a := r.task.GetAttempts()[n-1]
			if a.Reason != "" {
				a.Reason += "; "
			}
			a.Reason += "its results cannot be read: " + err.Error()
		}
		missing = fmt.Errorf("read the results of task %d: %w", r.task.GetIndex(), err)
	}
	return missing
}

// Digests returns the digests of the blobs that hold results, rows and the data sets of maps, and those
// in named, to which it adds. Blobs that only another coordinator has are fetched.
func (s *OutputStore) Digests(ctx context.Context, named map[string]bool) ([][]byte, error) {
	if err := s.engine.ViewLocal(ctx, func(st *state.State) {
		for _, id := range st.JobIDs() {
			AddResultBlobs(named, st.Job(id))
			m := st.Job(id).Spec.GetSpace().GetMap()
			hasOnlyFiles := m.GetFormat() == volleyv1.MapFormat_MAP_FORMAT_FILES || len(m.GetData().GetCopies()) > 0
			if m.GetData().GetBundle() != nil && !hasOnlyFiles {
				for _, digest := range bundle.BlobsOf(m.GetData().GetBundle()) { // results show the cells of a table
					named[string(digest)] = true
				}
			}
		}
	}); err != nil {
		return nil, err
	}
	var list [][]byte
	for _, d := range slices.Sorted(maps.Keys(named)) {
		f, err := s.Blobs.Open(ctx, []byte(d))
		if err == nil {
			err = f.Close()
		}
		if err != nil && !errors.Is(err, blob.ErrNotFound) {
			return nil, err
		}
		list = append(list, []byte(d))
	}
	return list, nil
}

// NewReader returns a reader of stored outputs, which the caller must close.
func (s *OutputStore) NewReader() *OutputReader { return &OutputReader{blobs: s.Blobs} }

// StoredOutputs are rows whose outputs are in blobs.
type StoredOutputs []storedRow

type storedRow struct {
	task *volleyv1.Child
	at   state.StoredOutput
}

// Add remembers a row if its output is in a blob, and returns the bytes
// that it will have beside Child.output.
func (l *StoredOutputs) Add(j *state.Job, c *volleyv1.Child) int {
	at, ok := j.StoredOutput(j.PositionOf(c.GetIndex()))
	if ok {
		*l = append(*l, storedRow{c, at})
	}
	return int(at.Length) + len(c.GetFiles())*listedFileBytes
}

// OutputReader reads outputs and keeps the last blob open, since successive
// outputs are mostly in the same one.
type OutputReader struct {
	blobs  dataset.Blobs
	digest string
	file   *os.File
	err    error
}

// Read returns the output at a place in a blob.
func (f *OutputReader) Read(ctx context.Context, at state.StoredOutput) ([]byte, error) {
	if f.digest != at.Digest {
		f.Close()
		f.digest = at.Digest
		f.file, f.err = f.blobs.Open(ctx, []byte(at.Digest))
	}
	if f.err != nil {
		return nil, f.err
	}
	b := make([]byte, at.Length)
	if _, err := f.file.ReadAt(b, int64(at.Offset)); err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	return b, nil
}

// Close closes the blob that was read last.
func (f *OutputReader) Close() {
	if f.file != nil {
		_ = f.file.Close() // read-only
	}
	f.file, f.digest = nil, ""
}

// AddResultBlobs adds the digests of the blobs that are needed to read the
// results of a job: its outputs and rows, and the data set of a map.
func AddResultBlobs(named map[string]bool, j *state.Job) {
	j.StoredIn(named)
	digests := dataset.BlobsOfJob(j.Spec)
	for _, u := range state.GainedUnits(j) {
		digests = append(digests, dataset.BlobsOfUnit(u)...)
	}
	for _, digest := range digests {
		named[string(digest)] = true
	}
}
