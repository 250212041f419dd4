// SPDX-License-Identifier: Apache-2.0

package journal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
)

// readRecord reads one record and verifies it.
func readRecord(bolt *raftboltdb.BoltStore, index uint64, log *raft.Log) error {
	if err := bolt.GetLog(index, log); err != nil {
		return fmt.Errorf("%w: record %d: %w", ErrCorrupt, index, err)
	}
	n := len(log.Extensions) - crcSize
	var head logHead
	if log.Index != index || n < 0 || binary.LittleEndian.Uint32(log.Extensions[n:]) != head.sum(log, log.Extensions[:n]) {
		return fmt.Errorf("%w: record %d: checksum does not match", ErrCorrupt, index)
	}
	return nil
}

// scrub verifies the records that a snapshot covers but that were kept for
// lagging members. raft does not read them at its start, so damage would only
// be found by a busy leader when such a member asks. A damaged record is
// dropped with all before it, as if the log had been compacted there; members
// further behind get the snapshot. Damage after the snapshot cannot be dropped,
// and raft's start finds it.
func (s *store) scrub(snapshot uint64) (cut uint64, damage error, err error) {
	err = recoverFault(func() error {
		first, err := s.bolt.FirstIndex()
		if err != nil {
			return err
		}
		last, err := s.bolt.LastIndex()
		if err != nil {
			return err
		}
		for i := min(last, snapshot); first > 0 && i >= first && i < math.MaxUint64; i-- {
			var l raft.Log
			if damage = recoverFault(func() error { return readRecord(s.bolt, i, &l) }); damage != nil {
				cut = i
				s.syncs.Add(1)
				return s.bolt.DeleteRange(first, i)
			}
		}
		return nil
	})
	return cut, damage, err
}

// dropDamagedPrefix runs scrub and logs what it dropped.
func (j *Raft) cutDamage(snapshot uint64) error {
	cut, damage, err := j.store.scrub(snapshot)
	if err != nil {
		return fmt.Errorf("cut off damaged records: %w", err)
	}
	if cut > 0 {
		j.cfg.Logger.Warn("journal: dropped records up to a damaged one; the snapshot covers all of them",
			"file", j.store.path, "record", cut, "snapshot", snapshot, "error", damage)
	}
	return nil
}

// checkStable verifies raft's stable store: terms and votes. raft itself reads
// the votes only in the next election, which is too late to find damage.
func checkStable(bolt *raftboltdb.BoltStore) error {
	for _, key := range []string{"CurrentTerm", "LastVoteTerm", "LastVoteCand"} { // raft's names
		b, err := bolt.Get([]byte(key))
		if errors.Is(err, raftboltdb.ErrKeyNotFound) {
			continue
		}
		if err != nil {
			return err
		}
		n := len(b) - crcSize
		if n < 0 || binary.LittleEndian.Uint32(b[n:]) != valueSum([]byte(key), b[:n]) {
			return fmt.Errorf("%w: %s: checksum does not match", ErrCorrupt, key)
		}
	}
	return nil
}
