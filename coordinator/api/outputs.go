// SPDX-License-Identifier: Apache-2.0

package api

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
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/text"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// What tasks have reported is in the state until there is much of it. Then it goes into
// blobs, and the state says where: every command in a folder reads the whole state.
const (
	// packFrom is how many bytes of outputs make it worth while.
	packFrom = 2 << 20
	// packLeast is the length from which on an output is put out of the state: one that is
	// shorter takes as much room there as the place of it.
	packLeast = 256
	// packSize is about how much goes into one blob. It is hashed when the first of them is
	// read after a start.
	packSize = 8 << 20
)

// PackOutputs puts outputs of tasks out of the state, if they are many, and says how many
// bytes that were. progress, if not nil, is told with each blob. One call at a time.
//
// Each blob is durable before the entry that says what is in it, and the outputs are in the
// state until then: a process that is killed on the way loses nothing, and the next goes on.
func (s *Server) PackOutputs(ctx context.Context, progress func(moved, total uint64)) (uint64, error) {
	if s.engine.CheckSpace() != nil {
		return 0, nil // it would take room before it gives some
	}
	var ids []uint64
	if err := s.engine.ViewLocal(ctx, func(st *state.State) { ids = st.JobIDs() }); err != nil {
		return 0, err
	}
	var held []state.HeldOutput
	var size, moved uint64
	for len(ids) > 0 { // some jobs at a time, or one with a million tasks
		if err := s.engine.ViewLocal(ctx, func(st *state.State) {
			for walked := uint64(0); len(ids) > 0 && walked < blocksPerView; ids = ids[1:] {
				if j := st.Job(ids[0]); j != nil {
					held = j.AppendHeld(held, packLeast)
					walked += 1 + j.Size/blockSize
				}
			}
		}); err != nil {
			return 0, err
		}
	}
	for i := range held {
		size += uint64(len(held[i].Output))
	}
	if size < packFrom {
		return 0, nil
	}
	for len(held) > 0 {
		n, part := 0, 0
		for n < len(held) && part < packSize {
			part += len(held[n].Output)
			n++
		}
		if err := s.pack(ctx, held[:n]); err != nil {
			return moved, fmt.Errorf("store the results of tasks: %w", err)
		}
		moved += uint64(part)
		if progress != nil {
			progress(moved, size)
		}
		clear(held[:n]) // what was moved is free at once
		held = held[n:]
	}
	return moved, nil
}

// pack puts outputs into one blob, and then out of the state.
func (s *Server) pack(ctx context.Context, held []state.HeldOutput) error {
	h := sha256.New()
	op := &journalv1.StoreOutputs{Outputs: make([]uint64, 0, 5*len(held))}
	at := uint64(0)
	for _, o := range held {
		h.Write(o.Output)
		op.Outputs = append(op.Outputs, o.Job, o.Index, at, uint64(len(o.Output)), state.OutputSum(o.Output))
		at += uint64(len(o.Output))
	}
	op.Digest = h.Sum(nil)
	w, err := s.blobs.Create(op.GetDigest())
	if err != nil {
		return err
	}
	for _, o := range held {
		if _, err := w.Write(o.Output); err != nil {
			w.Abort()
			return err
		}
	}
	if err := w.Commit(); err != nil {
		return err
	}
	if s.peers != nil {
		if err := s.peers.Spread(ctx, [][]byte{op.GetDigest()}); err != nil {
			return err
		}
	}
	_, err = s.engine.Do(ctx, &journalv1.Entry{Op: &journalv1.Entry_StoreOutputs{StoreOutputs: op}})
	return err
}

// storedOutputs are rows whose outputs are in blobs.
type storedOutputs []storedRow

type storedRow struct {
	task *volleyv1.Child
	at   state.StoredOutput
}

// note remembers a row if its output is to be read, and answers how long that is.
func (l *storedOutputs) note(j *state.Job, c *volleyv1.Child) int {
	at, ok := j.StoredOutput(c.GetIndex())
	if ok {
		*l = append(*l, storedRow{c, at})
	}
	return int(at.Length)
}

// readOutputs fills the outputs in, outside of the engine. Of one that is lost the row
// says so.
func (s *Server) readOutputs(ctx context.Context, rows storedOutputs) {
	if len(rows) == 0 {
		return
	}
	files := s.outputFiles()
	defer files.close()
	for _, r := range rows {
		b, err := files.read(ctx, r.at)
		if err == nil {
			r.task.Output = text.Valid(string(b))
			continue
		}
		if n := len(r.task.GetAttempts()); n > 0 {
			a := r.task.GetAttempts()[n-1]
			if a.Reason != "" {
				a.Reason += "; "
			}
			a.Reason += "its results cannot be read: " + err.Error()
		}
	}
}

// outputFiles reads outputs, of which successive ones are mostly in one blob.
type outputFiles struct {
	s      *Server
	digest string
	file   *os.File
	err    error
}

func (s *Server) outputFiles() *outputFiles { return &outputFiles{s: s} }

func (f *outputFiles) read(ctx context.Context, at state.StoredOutput) ([]byte, error) {
	if f.digest != at.Digest {
		f.close()
		f.digest = at.Digest
		f.file, f.err = f.s.openBlob(ctx, []byte(at.Digest))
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

func (f *outputFiles) close() {
	if f.file != nil {
		_ = f.file.Close() // only read
	}
	f.file, f.digest = nil, ""
}

// openBlob opens a blob that this coordinator or another has.
func (s *Server) openBlob(ctx context.Context, digest []byte) (*os.File, error) {
	f, err := s.blobs.Open(digest)
	if errors.Is(err, blob.ErrNotFound) && s.peers != nil {
		if ferr := s.peers.Fetch(ctx, digest); ferr == nil {
			return s.blobs.Open(digest)
		} else if !errors.Is(ferr, blob.ErrNotFound) {
			err = ferr
		}
	}
	return f, err
}

// OutputBlobs are the digests of the blobs that have outputs of tasks. Those that only
// another coordinator has are fetched.
func (s *Server) OutputBlobs(ctx context.Context) ([][]byte, error) {
	named := map[string]bool{}
	if err := s.engine.ViewLocal(ctx, func(st *state.State) {
		for _, id := range st.JobIDs() {
			st.Job(id).StoredIn(named)
		}
	}); err != nil {
		return nil, err
	}
	var list [][]byte
	for _, d := range slices.Sorted(maps.Keys(named)) {
		f, err := s.openBlob(ctx, []byte(d))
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
