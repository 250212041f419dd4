// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/cluster/wire"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/core"
	"github.com/volley-batch/volley/worker/spool"
)

// reportSpool keeps reports on disk until they are acknowledged. Guarded by reporter.flushMu.
type reportSpool struct {
	files   *spool.Spool
	guard   *wire.Guard
	buf     []byte          // of the encoder
	reports []spooledReport // sorted by seq; one that could not be written is missing
}

type spooledReport struct {
	seq    uint64
	record spool.Record
	// restored: an earlier process wrote it.
	restored bool
}

// openReportSpool opens the spool in dir and hands the reports in it to restore.
func openReportSpool(dir string, guard *wire.Guard, restore func(*volleyv1.Report) (*core.Report, error)) (*reportSpool, error) {
	files, records, err := spool.Open(dir)
	if err != nil {
		return nil, err
	}
	s := &reportSpool{files: files, guard: guard}
	for _, record := range records {
		var r *core.Report
		m, err := s.decode(record)
		if err == nil {
			r, err = restore(m)
		}
		if err != nil {
			return nil, errors.Join(err, files.Close())
		}
		if r != nil {
			r.Evict()
			s.reports = append(s.reports, spooledReport{seq: r.Seq(), record: record, restored: true})
		}
	}
	return s, nil
}

// append writes a report, and leaves it encoded for sending.
func (s *reportSpool) append(r *core.Report) (err error) {
	if s.buf, err = s.guard.Append(s.buf[:0], r.Message()); err != nil {
		return err
	}
	r.SetEncoded(slices.Clone(s.buf))
	record, err := s.files.Append(s.buf)
	if err == nil {
		s.reports = append(s.reports, spooledReport{seq: r.Seq(), record: record})
	}
	return err
}

// find returns the position of the report with that number, or of the next one.
func (s *reportSpool) find(seq uint64) (int, bool) {
	return slices.BinarySearchFunc(s.reports, seq, func(r spooledReport, seq uint64) int { return cmp.Compare(r.seq, seq) })
}

func (s *reportSpool) read(seq uint64) (*volleyv1.Report, error) {
	i, ok := s.find(seq)
	if !ok {
		return nil, fmt.Errorf("report %d is not in the spool", seq)
	}
	m, err := s.decode(s.reports[i].record)
	if err != nil {
		return nil, err
	}
	if m.Seq = seq; s.reports[i].restored {
		core.DropStarted(m)
	}
	return m, nil
}

func (s *reportSpool) decode(record spool.Record) (*volleyv1.Report, error) {
	b, err := s.files.Read(nil, record)
	if err != nil {
		return nil, err
	}
	m := &volleyv1.Report{}
	if err := proto.Unmarshal(b, m); err != nil {
		return nil, fmt.Errorf("record %d of the spool: %w", record.Number, err)
	}
	return m, nil
}

// trim forgets the reports up to seq.
func (s *reportSpool) trim(seq uint64) error {
	n, _ := s.find(seq + 1)
	if n == 0 {
		return nil
	}
	last := s.reports[n-1].record
	s.reports = s.reports[n:]
	return s.files.Ack(last.Number)
}

// Close closes the files.
func (s *reportSpool) Close() error { return s.files.Close() }
