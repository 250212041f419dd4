// SPDX-License-Identifier: Apache-2.0

package warm

import (
	"context"
	"errors"
	"slices"

	"github.com/volley-batch/volley/internal/data/rows"
	"github.com/volley-batch/volley/sharding"
)

// This file has the way of a record from "computed" over "part" to its receipt.

// maxStaging is how many parts of a process are staged at a time. While a further one waits, the program gets no records.
const maxStaging = 2

var flushLine = []byte(`{"flush":true}` + "\n")

var (
	errRowInsteadOfPart = errors.New("the program answered with a row of JSON, but the job has `results: {writer: tasks}`: " +
		`write the rows to a Parquet file in VOLLEY_PARTS_DIR and send "part", or remove that key`)
	errPartInsteadOfRow = errors.New(`the program sent "computed" or "part", which need ` + "`results: {to: …, writer: tasks}` in the job")
)

// stagingPart is a part that the program has closed, and whose records have no receipts yet.
type stagingPart struct {
	*closedPart
	records []span // in the order of the file
	cancel  context.CancelFunc
}

// Flush asks the program to close its part, if it has computed records since it was last asked.
func (s *Session) Flush() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.requestPart()
	s.noteProgress()
}

// AwaitParts blocks until no part is being staged, so that the program's files may be removed.
func (s *Session) AwaitParts() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.staging) > 0 {
		s.wake.Wait()
	}
}

// CancelParts gives up the parts that are being staged, when nobody can wait for them. Their queues get an error.
func (s *Session) CancelParts() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, part := range s.staging {
		part.cancel()
	}
}

// requestPart is Flush under mu.
func (s *Session) requestPart() {
	if s.ids.numComputed > 0 {
		for _, c := range s.computing {
			_, _ = c.Write(flushLine) // the end of the process is noticed elsewhere
			s.progressed = s.progressed || s.ids.holds == 0
		}
	}
	s.computing = s.computing[:0]
}

// acceptComputed is called under mu.
func (s *Session) acceptComputed(c *Conn, ids []sharding.Run) error {
	if err := s.markComputed(ids); err != nil {
		return err
	}
	if !slices.Contains(s.computing, c) {
		s.computing = append(s.computing, c)
	}
	return nil
}

// markComputed takes ids that are held or already computed, and changes nothing if one is neither. Called under mu.
func (s *Session) markComputed(ids []sharding.Run) error {
	if s.StagePart == nil {
		return s.failQueues(errPartInsteadOfRow)
	}
	for _, run := range ids {
		if err := s.ids.checkOpen(run); err != nil {
			return err
		}
	}
	for _, run := range ids {
		for p := range s.ids.spans(s.ids.held, run) {
			s.ids.markComputed(p.id, p.count)
			if p.queue.session == s {
				p.queue.Parts.Release(p.offsets())
				s.noteSuccess(p)
				s.touch(p.queue)
			}
		}
	}
	s.noteAnswer()
	return nil
}

// acceptPart begins to stage a part. Called under mu.
func (s *Session) acceptPart(closed *closedPart) error {
	if err := s.markComputed(closed.ids); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	part := &stagingPart{closedPart: closed, cancel: cancel}
	for _, run := range closed.ids {
		part.records = slices.AppendSeq(part.records, s.ids.spans(s.ids.computed, run))
		s.ids.releaseComputed(run.First, run.Count)
	}
	s.staging, s.numStaging = append(s.staging, part), s.numStaging+int(part.numRecords)
	go s.stage(ctx, part) // AwaitParts waits for it
	return nil
}

// stage stages a part, and then gives its records their receipts, or its queues the error.
func (s *Session) stage(ctx context.Context, part *stagingPart) {
	defer part.cancel()
	var receipt rows.Receipt
	var err error
	if part.path != "" {
		s.stagingTurns <- struct{}{}
		receipt, err = s.StagePart(ctx, part.path, part.numRows)
		<-s.stagingTurns
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		s.recordReceipts(part, receipt)
	} else {
		for _, p := range part.records {
			s.failQueue(p.queue, err)
		}
	}
	s.staging = slices.DeleteFunc(s.staging, func(other *stagingPart) bool { return other == part })
	s.numStaging -= int(part.numRecords)
	s.dispatch()
}

// recordReceipts makes one receipt for successive records that have equally many rows. Called under mu.
func (s *Session) recordReceipts(part *stagingPart, staged rows.Receipt) {
	next, counts := rows.Receipt{Part: staged.Part, Digest: staged.Digest, Rows: 1}, part.rowCounts
	for _, p := range part.records {
		for q := p.queue; p.count > 0; {
			n := p.count
			if len(counts) > 0 {
				n = 1
				for n < p.count && counts[n] == counts[0] {
					n++
				}
				next.Rows, counts = counts[0], counts[n:]
			}
			if q.session == s {
				q.Parts.DoneInPart(sharding.Run{First: p.offset, Count: n}, next)
				q.lostParts = 0
				s.countAnswered(q, n)
			}
			next.FirstRow, p.offset, p.count = next.FirstRow+n*next.Rows, p.offset+n, p.count-n
		}
	}
}
