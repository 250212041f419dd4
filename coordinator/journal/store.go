// SPDX-License-Identifier: Apache-2.0

package journal

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"

	"github.com/volley-batch/volley/internal/sys/dirlock"
)

const (
	logFile  = "raft.db"
	crcSize  = 4
	delChunk = 4096
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// store is raft's log and stable store: raft-boltdb with a checksum on every
// record and value, which stops the journal where raft would panic.
//
// raft panics in its own goroutine when a vote or term cannot be written or a
// record cannot be read. That would kill the process, and with it the tasks of
// an embedded run. So a broken store fails the journal (EventFailed) and ends
// the calling goroutine with Goexit: deferred clean-up runs, and nothing that
// depends on the lost write happens. Calls come from raft or from goroutines
// that this package starts, never from the journal's caller.
type store struct {
	bolt   *raftboltdb.BoltStore
	path   string
	failed func(error)
	// lock is that of the directory. It is nil for a store that raft does not run on.
	lock *dirlock.Lock
	// inject, in tests, may return an error in place of an operation.
	inject func(op string) error
	syncs  atomic.Uint64
	// done ends the wait for disk space; stalled is set during that wait.
	done         <-chan struct{}
	stalled      atomic.Bool
	failWhenFull bool
	log          *slog.Logger
	// onAppend, if set, sees appended entries before StoreLogs returns.
	onAppend func([]*raft.Log) error
	// raft is set once it runs; it knows which records a snapshot covers.
	raft atomic.Pointer[raft.Raft]
}

var (
	_ raft.LogStore    = (*store)(nil)
	_ raft.StableStore = (*store)(nil)
)

// openStore opens or creates the file, which must have been checked.
func openStore(dir string, failed func(error)) (*store, error) {
	s := &store{path: filepath.Join(dir, logFile), failed: failed}
	var file *os.File // bbolt loses the handle, and the lock on it, if it panics
	err := recoverFault(func() (err error) {
		s.bolt, err = raftboltdb.New(raftboltdb.Options{
			Path: s.path,
			BoltOptions: &bbolt.Options{
				Timeout: time.Second, // of its own lock; ours is held already
				// The list of free pages is rebuilt at open, by the walk that
				// checkBolt has just made safe, instead of written with each batch.
				NoFreelistSync: true,
				FreelistType:   bbolt.FreelistMapType,
				// A new mapping waits for readers; with room from the start the first
				// remap comes after 64 MiB of log.
				InitialMmapSize: 64 << 20,
				OpenFile: func(name string, flag int, mode os.FileMode) (*os.File, error) {
					f, err := os.OpenFile(name, flag, mode)
					file = f
					return f, err
				},
			},
		})
		return err
	})
	if err != nil {
		if file != nil {
			_ = file.Close() // closed already unless bbolt panicked
		}
		return nil, &fileError{"open", s.path, err}
	}
	return s, nil
}

// recoverFault turns a panic, or a fault in a mapped page, into an error.
func recoverFault(f func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%w: %v", ErrCorrupt, p)
		}
	}()
	return f()
}

// do runs one operation on the file. Errors in benign are returned; any other
// ends the goroutine.
func (s *store) do(op string, f func() error, benign ...error) error {
	return s.guard(op, func() error { return s.try(op, f) }, benign...)
}

// try runs an operation while this process has the lock, or fails it for a test.
func (s *store) try(op string, f func() error) error {
	if s.inject != nil {
		if err := s.inject(op); err != nil {
			return err
		}
	}
	if s.lock == nil {
		return f()
	}
	if err := s.lock.Check(); err != nil {
		return err
	}
	err := f()
	// If the lock was lost meanwhile, the next holder may not have what was written.
	return cmp.Or(s.lock.Check(), err)
}

func (s *store) guard(op string, f func() error, benign ...error) error {
	err := recoverFault(f)
	if err == nil {
		return nil
	}
	for _, b := range benign {
		if errors.Is(err, b) {
			return b
		}
	}
	return s.abort(op, err)
}

// abort fails the journal and ends the calling goroutine.
func (s *store) abort(op string, err error) error {
	s.failed(&fileError{op, s.path, err})
	runtime.Goexit()
	return err // not reached
}

// write runs an operation that needs disk space, and retries while the disk is
// full. If mayRefuse says that raft can handle it, the error is returned
// instead.
func (s *store) write(op string, mayRefuse func() bool, f func() error) error {
	var refused error
	attempt := func() error {
		err := s.try(op, f)
		if refused = nil; isDiskFull(err) {
			refused, err = err, nil
		}
		return err
	}
	for {
		if err := s.guard(op, attempt); err != nil || refused == nil {
			if s.stalled.Swap(false) {
				s.log.Warn("journal: the disk has space again", "file", s.path)
			}
			return err
		}
		if s.failWhenFull {
			return s.abort(op, refused)
		}
		if !s.stalled.Swap(true) {
			s.log.Error("journal: the disk is full; writes are stalled until there is space", "file", s.path, "error", refused)
		}
		if mayRefuse != nil && mayRefuse() {
			return &fileError{op, s.path, refused}
		}
		wait := time.NewTimer(diskFullRetry)
		select {
		case <-wait.C:
		case <-s.done:
			wait.Stop()
			return s.abort(op, refused)
		}
	}
}

// canStepDown reports whether this node leads and there is another voter. raft
// turns a leader that cannot write into a follower.
func (s *store) canStepDown() bool {
	r := s.raft.Load()
	if r == nil || r.State() != raft.Leader {
		return false
	}
	voters := 0
	for _, m := range r.GetConfiguration().Configuration().Servers {
		if m.Suffrage == raft.Voter {
			voters++
		}
	}
	return voters > 1
}

// fileError names the file only once, although the errors of the system and of
// bbolt contain its path too.
type fileError struct {
	op, path string
	err      error
}

func (e *fileError) Error() string {
	cause := strings.ReplaceAll(e.err.Error(), " "+e.path, "")
	return e.op + " " + e.path + ": " + strings.TrimPrefix(cause, e.op+": ")
}

func (e *fileError) Unwrap() error { return e.err }

func (s *store) FirstIndex() (i uint64, err error) {
	err = s.do("read", func() (err error) { i, err = s.bolt.FirstIndex(); return err })
	return i, err
}

func (s *store) LastIndex() (i uint64, err error) {
	err = s.do("read", func() (err error) { i, err = s.bolt.LastIndex(); return err })
	return i, err
}

// GetLog returns ErrLogNotFound only for a record that is not written yet or is
// covered by a snapshot. Any other gap is corruption.
func (s *store) GetLog(index uint64, log *raft.Log) error {
	return s.do("read", func() error {
		err := s.bolt.GetLog(index, log)
		if errors.Is(err, raft.ErrLogNotFound) {
			last, err2 := s.bolt.LastIndex()
			if err2 != nil {
				return err2
			}
			if index <= last && index > s.snapshotIndex() {
				return fmt.Errorf("%w: record %d is missing, the last is %d", ErrCorrupt, index, last)
			}
			return err
		}
		if err != nil {
			return fmt.Errorf("%w: record %d: %w", ErrCorrupt, index, err)
		}
		n := len(log.Extensions) - crcSize
		var head logHead
		if log.Index != index || n < 0 || binary.LittleEndian.Uint32(log.Extensions[n:]) != head.sum(log, log.Extensions[:n]) {
			return fmt.Errorf("%w: record %d: checksum does not match", ErrCorrupt, index)
		}
		log.Extensions = log.Extensions[:n:n]
		return nil
	}, raft.ErrLogNotFound)
}

// snapshotIndex returns the index up to which records may be missing. While
// raft starts, any may be: it then asks only for those it needs.
func (s *store) snapshotIndex() uint64 {
	r := s.raft.Load()
	if r == nil {
		return math.MaxUint64
	}
	n, err := strconv.ParseUint(r.Stats()["last_snapshot_index"], 10, 64)
	if err != nil {
		return 0
	}
	return n
}

func (s *store) StoreLog(log *raft.Log) error { return s.StoreLogs([]*raft.Log{log}) }

// StoreLogs returns after the fsync. It writes copies: raft shares its logs
// between goroutines, and an in-memory transport between nodes.
func (s *store) StoreLogs(logs []*raft.Log) error {
	copies, ptrs := make([]raft.Log, len(logs)), make([]*raft.Log, len(logs))
	size := 0
	for _, l := range logs {
		size += len(l.Extensions) + crcSize
	}
	exts := make([]byte, 0, size) // one buffer for all
	var head logHead              // escapes, so allocate it once
	for i, l := range logs {
		copies[i], ptrs[i] = *l, &copies[i]
		start := len(exts)
		exts = append(exts, l.Extensions...)
		exts = binary.LittleEndian.AppendUint32(exts, head.sum(l, l.Extensions))
		copies[i].Extensions = exts[start:len(exts):len(exts)]
	}
	s.syncs.Add(1)
	// A follower must not return an error: raft would believe that it still has
	// the records that it has just truncated to store these.
	err := s.write("write", s.canStepDown, func() error { return s.bolt.StoreLogs(ptrs) })
	if err == nil && s.onAppend != nil {
		err = s.onAppend(logs)
	}
	return err
}

// DeleteRange removes a compacted prefix in steps, so that appends need not
// wait for all of it. A suffix is removed at once: a remainder after a gap
// would be corruption.
func (s *store) DeleteRange(from, to uint64) error {
	return s.write("compact", nil, func() error {
		last, err := s.bolt.LastIndex()
		if err != nil {
			return err
		}
		for to < last && to-from >= delChunk {
			s.syncs.Add(1)
			if err := s.bolt.DeleteRange(from, from+delChunk-1); err != nil {
				return err
			}
			from += delChunk
		}
		s.syncs.Add(1)
		return s.bolt.DeleteRange(from, to)
	})
}

func (s *store) Set(key, value []byte) error {
	b := make([]byte, len(value), len(value)+crcSize)
	copy(b, value)
	b = binary.LittleEndian.AppendUint32(b, valueSum(key, value))
	s.syncs.Add(1)
	return s.write("write", nil, func() error { return s.bolt.Set(key, b) })
}

// Get returns ErrKeyNotFound unwrapped, because raft compares its text.
func (s *store) Get(key []byte) (value []byte, err error) {
	err = s.do("read", func() error {
		b, err := s.bolt.Get(key)
		if err != nil {
			return err
		}
		n := len(b) - crcSize
		if n < 0 || binary.LittleEndian.Uint32(b[n:]) != valueSum(key, b[:n]) {
			return fmt.Errorf("%w: %s: checksum does not match", ErrCorrupt, key)
		}
		value = b[:n]
		return nil
	}, raftboltdb.ErrKeyNotFound)
	return value, err
}

func (s *store) SetUint64(key []byte, v uint64) error {
	return s.Set(key, binary.BigEndian.AppendUint64(nil, v))
}

func (s *store) GetUint64(key []byte) (uint64, error) {
	b, err := s.Get(key)
	if err != nil {
		return 0, err
	}
	if len(b) != 8 {
		return 0, fmt.Errorf("%w: %s: %d bytes long", ErrCorrupt, key, len(b))
	}
	return binary.BigEndian.Uint64(b), nil
}

func (s *store) Close() error {
	return recoverFault(s.bolt.Close)
}

// logHead is scratch space for what a checksum covers beside the bytes.
type logHead [17]byte

func (b *logHead) sum(l *raft.Log, ext []byte) uint32 {
	binary.LittleEndian.PutUint64(b[:], l.Index)
	binary.LittleEndian.PutUint64(b[8:], l.Term)
	b[16] = byte(l.Type)
	sum := crc32.Update(0, castagnoli, b[:])
	sum = crc32.Update(sum, castagnoli, ext)
	return crc32.Update(sum, castagnoli, l.Data)
}

func valueSum(key, value []byte) uint32 {
	return crc32.Update(crc32.Checksum(key, castagnoli), castagnoli, value)
}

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
func (s *store) dropDamagedPrefix(snapshot uint64) error {
	cut, damage, err := s.scrub(snapshot)
	if err != nil {
		return fmt.Errorf("cut off damaged records: %w", err)
	}
	if cut > 0 {
		s.log.Warn("journal: dropped records up to a damaged one; the snapshot covers all of them",
			"file", s.path, "record", cut, "snapshot", snapshot, "error", damage)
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
