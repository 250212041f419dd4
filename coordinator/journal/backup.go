// SPDX-License-Identifier: Apache-2.0

package journal

import (
	"bufio"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"time"

	"github.com/hashicorp/raft"
)

// A backup is a stream of sections behind a magic number:
//
//	kind (1) | length (4) | payload | checksum of kind, length and payload (4)
//
// The header comes first, then the newest snapshot in pieces, the log records
// after it, and a trailer with the SHA-256 of everything before. A stream
// without the trailer is truncated.
const (
	sectionHead     byte = 1
	sectionSnapshot byte = 2
	sectionRecord   byte = 3
	sectionEnd      byte = 4

	maxSection    = MaxRecord + 1<<20
	snapshotPiece = 1 << 20
	recordHead    = 8 + 8 + 1 + 4
)

var backupMagic = [8]byte{'v', 'o', 'l', 'l', 'e', 'y', 'B', 1}

// BackupInfo describes a backup.
type BackupInfo struct {
	// Node wrote it, at Created; Members were the nodes of its cluster.
	Node    string    `json:"node"`
	Created time.Time `json:"created"`
	Members []string  `json:"members"`
	// Format of the records and the snapshot, see Formats.
	Format uint32 `json:"format"`
	// SnapshotIndex and SnapshotTerm are the snapshot's position in the log; 0 if
	// there is none.
	SnapshotIndex uint64 `json:"snapshot_index"`
	SnapshotTerm  uint64 `json:"snapshot_term"`
	// LastIndex is the last record in the backup.
	LastIndex uint64 `json:"last_index"`
}

// writeBackup writes the newest snapshot and the records after it up to
// info.LastIndex, and completes info.
func writeBackup(ctx context.Context, w io.Writer, info *BackupInfo, snaps *snapshotStore, log *store) error {
	list, err := snaps.List()
	if err != nil {
		return err
	}
	var src io.ReadCloser
	if len(list) > 0 {
		var meta *raft.SnapshotMeta
		if meta, src, err = snaps.Open(list[0].ID); err != nil {
			return fmt.Errorf("%w: snapshot %s: %w", ErrCorrupt, list[0].ID, err)
		}
		defer src.Close()
		info.SnapshotIndex, info.SnapshotTerm = meta.Index, meta.Term
		info.LastIndex = max(info.LastIndex, meta.Index)
	}
	head, err := json.Marshal(info)
	if err != nil {
		return err
	}
	out := newSectionWriter(w)
	out.write(sectionHead, head)
	piece := make([]byte, snapshotPiece)
	for src != nil && out.err == nil && ctx.Err() == nil {
		n, err := io.ReadFull(src, piece)
		if n > 0 {
			out.write(sectionSnapshot, piece[:n])
		}
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			break
		}
		if err != nil {
			return fmt.Errorf("read snapshot: %w", err)
		}
	}
	for i := info.SnapshotIndex + 1; i <= info.LastIndex && out.err == nil && ctx.Err() == nil; i++ {
		var l raft.Log
		if err := log.GetLog(i, &l); err != nil { // the leader has sent a snapshot
			return fmt.Errorf("record %d was compacted during the backup; try again: %w", i, err)
		}
		b := make([]byte, 0, recordHead+len(l.Extensions)+len(l.Data))
		b = binary.LittleEndian.AppendUint64(b, l.Index)
		b = binary.LittleEndian.AppendUint64(b, l.Term)
		b = append(b, byte(l.Type))
		b = binary.LittleEndian.AppendUint32(b, uint32(len(l.Extensions)))
		b = append(b, l.Extensions...)
		out.write(sectionRecord, append(b, l.Data...))
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return out.finish()
}

type sectionWriter struct {
	w   *bufio.Writer
	sum interface {
		io.Writer
		Sum([]byte) []byte
	}
	err error
}

func newSectionWriter(w io.Writer) *sectionWriter {
	s := &sectionWriter{w: bufio.NewWriterSize(w, 64<<10), sum: sha256.New()}
	s.put(backupMagic[:])
	return s
}

func (s *sectionWriter) put(b []byte) {
	if s.err == nil {
		_, s.err = s.w.Write(b)
		_, _ = s.sum.Write(b) // a hash never fails
	}
}

func (s *sectionWriter) write(kind byte, payload []byte) {
	head := binary.LittleEndian.AppendUint32([]byte{kind}, uint32(len(payload)))
	crc := crc32.Update(crc32.Checksum(head, castagnoli), castagnoli, payload)
	s.put(head)
	s.put(payload)
	s.put(binary.LittleEndian.AppendUint32(nil, crc))
}

func (s *sectionWriter) finish() error {
	s.write(sectionEnd, s.sum.Sum(nil))
	if s.err != nil {
		return s.err
	}
	return s.w.Flush()
}

// backupSink receives the contents of a backup. It may keep the slices.
type backupSink interface {
	head(BackupInfo) error
	snapshot(piece []byte) error
	record(l *raft.Log) error
}

// readBackup reads and verifies a whole backup. Data after it stays unread if r
// is a bufio.Reader of 64 KiB or more.
func readBackup(r io.Reader, to backupSink) (info BackupInfo, err error) {
	br := bufio.NewReaderSize(r, 64<<10)
	sum := sha256.New()
	var magic [8]byte
	if _, err := io.ReadFull(br, magic[:]); err != nil || [7]byte(magic[:7]) != [7]byte(backupMagic[:7]) {
		return info, fmt.Errorf("%w: not a Volley backup", ErrCorrupt)
	}
	if magic != backupMagic {
		return info, fmt.Errorf("backup version %d, this program reads %d; use a newer one", magic[7], backupMagic[7])
	}
	sum.Write(magic[:])
	at, snapshot := uint64(0), false
	for n := 0; ; n++ {
		kind, b, err := readSection(br)
		if err != nil {
			return info, fmt.Errorf("%w: section %d: %w", ErrCorrupt, n, err)
		}
		if (kind == sectionHead) != (n == 0) {
			return info, fmt.Errorf("%w: section %d is of kind %d", ErrCorrupt, n, kind)
		}
		switch kind {
		case sectionHead:
			if err = json.Unmarshal(b, &info); err != nil {
				return info, fmt.Errorf("%w: head: %w", ErrCorrupt, err)
			}
			if info.Format == 0 || info.LastIndex < info.SnapshotIndex {
				return info, fmt.Errorf("%w: head %+v", ErrCorrupt, info)
			}
			at = info.SnapshotIndex
			err = to.head(info)
		case sectionSnapshot:
			if info.SnapshotIndex == 0 || at != info.SnapshotIndex {
				return info, fmt.Errorf("%w: section %d: unexpected snapshot", ErrCorrupt, n)
			}
			snapshot = true
			err = to.snapshot(b)
		case sectionRecord:
			var l *raft.Log
			if l, err = parseRecord(b); err == nil && l.Index != at+1 {
				err = fmt.Errorf("%w: record %d after %d", ErrCorrupt, l.Index, at)
			}
			if err == nil {
				at = l.Index
				err = to.record(l)
			}
		case sectionEnd:
			if string(b) != string(sum.Sum(nil)) {
				return info, fmt.Errorf("%w: the overall checksum does not match", ErrCorrupt)
			}
			if at != info.LastIndex || snapshot != (info.SnapshotIndex > 0) {
				return info, fmt.Errorf("%w: it ends at record %d, expected %d", ErrCorrupt, at, info.LastIndex)
			}
			return info, nil
		default:
			err = fmt.Errorf("%w: section %d is of unknown kind %d", ErrCorrupt, n, kind)
		}
		if err != nil {
			return info, err
		}
		writeSectionSum(sum, kind, b)
	}
}

func writeSectionSum(sum io.Writer, kind byte, payload []byte) {
	s := &sectionWriter{w: bufio.NewWriter(io.Discard), sum: sumOnly{sum}}
	s.write(kind, payload)
}

type sumOnly struct{ io.Writer }

func (sumOnly) Sum([]byte) []byte { return nil }

func readSection(r io.Reader) (kind byte, payload []byte, err error) {
	var head [5]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return 0, nil, fmt.Errorf("the backup is truncated: %w", err)
	}
	n := binary.LittleEndian.Uint32(head[1:])
	if n > maxSection {
		return 0, nil, fmt.Errorf("%d bytes long, at most %d", n, maxSection)
	}
	// Allocate only as data arrives: the length may be corrupt.
	b, err := io.ReadAll(io.LimitReader(r, int64(n)+4))
	if err != nil {
		return 0, nil, err
	}
	if len(b) != int(n)+4 {
		return 0, nil, errors.New("the backup is truncated")
	}
	crc := crc32.Update(crc32.Checksum(head[:], castagnoli), castagnoli, b[:n])
	if crc != binary.LittleEndian.Uint32(b[n:]) {
		return 0, nil, errors.New("checksum does not match")
	}
	return head[0], b[:n:n], nil
}

func parseRecord(b []byte) (*raft.Log, error) {
	if len(b) < recordHead {
		return nil, fmt.Errorf("%w: record of %d bytes", ErrCorrupt, len(b))
	}
	ext := uint64(binary.LittleEndian.Uint32(b[17:]))
	if ext > uint64(len(b)-recordHead) {
		return nil, fmt.Errorf("%w: record with %d bytes of head", ErrCorrupt, ext)
	}
	l := &raft.Log{Index: binary.LittleEndian.Uint64(b), Term: binary.LittleEndian.Uint64(b[8:]), Type: raft.LogType(b[16])}
	l.Extensions, l.Data = b[recordHead:recordHead+ext:recordHead+ext], b[recordHead+ext:]
	return l, nil
}
