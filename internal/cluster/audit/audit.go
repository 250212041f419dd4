// SPDX-License-Identifier: Apache-2.0

package audit

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/volley-batch/volley/internal/sys/dirlock"
	"github.com/volley-batch/volley/internal/text"
)

// Entry records one call, successful or refused.
type Entry struct {
	// Append sets Seq and Prev, and Time if it is zero.
	Seq  uint64    `json:"seq"`
	Time time.Time `json:"time"`
	// Who: role/name, or "nobody". Serial of the certificate, empty for the
	// local credential.
	Who    string `json:"who"`
	Serial string `json:"serial,omitempty"`
	// From is the address of the caller, Via the coordinator that handed the
	// call on.
	From string `json:"from,omitempty"`
	Via  string `json:"via,omitempty"`
	// Method is what was called, Object what it was about.
	Method string `json:"method"`
	Object string `json:"object,omitempty"`
	// Code is the gRPC code of the outcome, "OK" where it was done.
	Code   string `json:"code"`
	Detail string `json:"detail,omitempty"`
	// Prev is the SHA-256 of the line before, without its end.
	Prev string `json:"prev"`

	// Sync: Append returns when the disk has it.
	Sync bool `json:"-"`
}

// Refused reports whether the call had no effect.
func (e *Entry) Refused() bool { return e.Code != "OK" }

// Options of a Log. The zero value means the defaults.
type Options struct {
	// InnerLocks is dirlock.Options.Inner for the lock of the directory.
	InnerLocks []string
	// MaxBytes of one file. Default: 64 MiB, or an eighth of KeepBytes if that is less.
	MaxBytes int64
	// KeepBytes bounds all files together: the oldest are deleted. It is at least MinKeepBytes. Default: all are kept.
	KeepBytes int64
	// SyncEvery is the longest time that a line stays unsynced. Default: 1 s.
	SyncEvery time.Duration
	// Refusals is how many refused calls are recorded per second; the rest are only counted. Without a
	// bound, anyone who can reach the port could fill the disk. Default: 50.
	Refusals int
	// Logger receives write errors. It may be nil.
	Logger *slog.Logger
	// Now is for tests. Default: time.Now.
	Now func() time.Time
}

// ErrInUse: another process has the directory.
var ErrInUse = errors.New("the audit log is in use by another process")

// ErrClosed: the log is closed.
var ErrClosed = errors.New("the audit log is closed")

const (
	lockName = "lock"
	// maxText bounds what a caller can make one line hold.
	maxText = 1024
	maxLine = 64 << 10
)

// genesis is the hash before the first line.
var genesis = strings.Repeat("0", 2*sha256.Size)

// Log is an open audit log.
type Log struct {
	dir  string
	opts Options
	lock *dirlock.Lock
	stop chan struct{}
	done chan struct{}

	mu    sync.Mutex
	file  *os.File
	size  int64
	seq   uint64 // of the last line
	last  string // its hash
	dirty bool
	// slackBytes can be written before trim has to look at the files again.
	slackBytes int64
	// torn is set if the file may end in a partial line, which must be removed before the next write.
	torn bool
	// failed is why the last line, or the last sync, did not reach the disk.
	failed error
	// waiting holds the entries of successful calls that could not be written yet; lost counts those
	// that did not fit.
	waiting []Entry
	lost    int
	// Refusals in the second that began at window.
	window     time.Time
	refused    int
	suppressed int
	closed     bool
}

// Open opens the log of a directory, which it makes, and repairs its end.
func Open(dir string, o Options) (*Log, error) {
	if o.KeepBytes != 0 && o.KeepBytes < MinKeepBytes {
		return nil, fmt.Errorf("open the audit log: a bound of %d bytes is below %d", o.KeepBytes, MinKeepBytes)
	}
	if o.MaxBytes <= 0 {
		o.MaxBytes = 64 << 20
	}
	if o.KeepBytes > 0 {
		o.MaxBytes = min(o.MaxBytes, o.KeepBytes/leastFiles)
	}
	if o.SyncEvery <= 0 {
		o.SyncEvery = time.Second
	}
	if o.Refusals <= 0 {
		o.Refusals = 50
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("open the audit log: %w", err)
	}
	lock, err := dirlock.Acquire(context.Background(), filepath.Join(dir, lockName), dirlock.Options{Inner: o.InnerLocks})
	if held, ok := errors.AsType[*dirlock.HeldError](err); ok {
		return nil, fmt.Errorf("open the audit log: %s: %w (%s)", dir, ErrInUse, held.Holder)
	}
	if err != nil {
		return nil, fmt.Errorf("open the audit log: %w", err)
	}
	l := &Log{dir: dir, opts: o, lock: lock, stop: make(chan struct{}), done: make(chan struct{}), last: genesis}
	if err := l.recoverTail(); err != nil {
		if l.file != nil {
			_ = l.file.Close()
		}
		_ = l.lock.Release()
		return nil, fmt.Errorf("open the audit log: %w", err)
	}
	l.slackBytes = -1
	l.trim()
	go l.syncLoop()
	return l, nil
}

// recoverTail finds the end of the chain.
func (l *Log) recoverTail() error {
	files, err := listFiles(l.dir)
	if err != nil {
		return err
	}
	if len(files) == 0 {
		return l.createFile()
	}
	// The end may be in the file before the last one: a crash can leave the
	// last one empty.
	newest := files[len(files)-1]
	l.seq = newest.first - 1
	if len(files) > 1 {
		before, err := scanEnd(filepath.Join(l.dir, files[len(files)-2].name))
		if err != nil {
			return err
		}
		if before.lines > 0 {
			l.last = before.hash
		}
	}
	path := filepath.Join(l.dir, newest.name)
	end, err := scanEnd(path)
	if err != nil {
		return err
	}
	if end.lines > 0 {
		l.last, l.seq = end.hash, max(l.seq+end.lines, end.seq)
	}
	if l.file, err = os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0o600); err != nil {
		return err
	}
	l.size = end.size
	if len(end.torn) == 0 {
		return nil
	}
	if err := l.file.Truncate(end.size); err != nil {
		return err
	}
	sum := sha256.Sum256(end.torn)
	return l.writeEntry(&Entry{
		Who: "coordinator", Method: "audit.repair", Code: "OK", Sync: true,
		Detail: fmt.Sprintf("removed a line that was cut off: %d bytes, SHA-256 %x", len(end.torn), sum),
	})
}

// createFile begins the next file.
func (l *Log) createFile() error {
	f, err := os.OpenFile(filepath.Join(l.dir, fileName(l.seq+1)), os.O_WRONLY|os.O_APPEND|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	l.file, l.size = f, 0
	d, err := os.Open(l.dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// maxWaiting bounds what is kept in memory while the disk does not take it.
const maxWaiting = 4096

// Ready writes the waiting entries and returns an error if the log is not writable. Callers should not
// make audited changes while it fails.
func (l *Log) Ready() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return fmt.Errorf("audit log: %w", ErrClosed)
	}
	if err := l.catchUp(); err != nil {
		return fmt.Errorf("audit log: %w", err)
	}
	return nil
}

// Failure is why the log cannot be written, as of the last attempt; nil: it can.
func (l *Log) Failure() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return ErrClosed
	}
	return l.failed
}

// Append writes one entry; a refusal beyond Options.Refusals is only counted. After a failed write, the
// entry of a successful call waits in memory, in order, until the disk recovers, and a refusal is
// counted.
func (l *Log) Append(e Entry) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return ErrClosed
	}
	if e.Refused() && !l.admitRefusal() {
		return nil
	}
	err := l.catchUp()
	if err == nil {
		if err = l.writeEntry(&e); err == nil {
			l.trim()
			return nil
		}
		l.failed = err
		if e.Seq == l.seq && e.Seq != 0 {
			return fmt.Errorf("audit log: %w", err) // written, and not synced
		}
	}
	switch {
	case e.Refused():
		l.suppressed++
	case len(l.waiting) < maxWaiting:
		if e.Time.IsZero() {
			e.Time = l.opts.Now()
		}
		l.waiting = append(l.waiting, e)
	default:
		l.lost++
	}
	return fmt.Errorf("audit log: %w", err)
}

// catchUp recovers from a failure: it removes a partial line, writes the waiting entries, and syncs.
func (l *Log) catchUp() (err error) {
	if l.failed == nil {
		return nil
	}
	defer func() { l.failed = err }()
	if l.torn {
		if err := l.file.Truncate(l.size); err != nil {
			return fmt.Errorf("remove a partial last line: %w", err)
		}
		l.torn = false
	}
	for len(l.waiting) > 0 {
		e := l.waiting[0]
		e.Sync = false // synced together below
		if err := l.writeEntry(&e); err != nil {
			return err
		}
		l.waiting = l.waiting[1:]
	}
	l.waiting = nil
	if l.lost > 0 {
		gap := &Entry{Who: "coordinator", Method: "audit.gap", Code: "OK", Detail: fmt.Sprintf("the log could not be written; %d calls that were made meanwhile are not in it", l.lost)}
		if err := l.writeEntry(gap); err != nil {
			return err
		}
		l.lost = 0
	}
	l.dirty = true
	return l.sync()
}

// admitRefusal applies the rate limit for refusals, and reports whether this one is recorded.
func (l *Log) admitRefusal() bool {
	now := l.opts.Now()
	if since := now.Sub(l.window); since >= time.Second || since < 0 {
		l.recordSuppressed()
		l.window, l.refused = now, 0
	}
	if l.refused++; l.refused > l.opts.Refusals {
		l.suppressed++
		return false
	}
	return true
}

func (l *Log) recordSuppressed() {
	if l.suppressed == 0 {
		return
	}
	if l.failed != nil {
		return // keep counting until the log is writable
	}
	n := l.suppressed
	l.suppressed = 0
	err := l.writeEntry(&Entry{Who: "coordinator", Method: "audit.flood", Code: "OK", Detail: fmt.Sprintf("%d more refused calls were not recorded one by one", n)})
	if err != nil {
		l.failed, l.suppressed = err, n
		l.opts.Logger.Error("the audit log cannot be written", "error", err)
	}
}

// writeEntry writes a line. A line that was written in part is taken back.
func (l *Log) writeEntry(e *Entry) error {
	if err := l.lock.Check(); err != nil {
		return err
	}
	if l.size >= l.opts.MaxBytes {
		if err := l.rotate(); err != nil {
			return err
		}
	}
	e.Seq, e.Prev = l.seq+1, l.last
	if e.Time.IsZero() {
		e.Time = l.opts.Now()
	}
	e.Time = e.Time.UTC()
	for _, text := range []*string{&e.Who, &e.From, &e.Via, &e.Method, &e.Object, &e.Detail} {
		*text = clip(*text)
	}
	line, err := json.Marshal(e)
	if err != nil {
		return err
	}
	if _, err := l.file.Write(append(line, '\n')); err != nil {
		l.torn = l.file.Truncate(l.size) != nil
		return err
	}
	l.seq, l.last = e.Seq, hashLine(line)
	l.size += int64(len(line)) + 1
	l.slackBytes -= int64(len(line)) + 1
	l.dirty = true
	if e.Sync {
		return l.sync()
	}
	return nil
}

func (l *Log) rotate() error {
	if err := l.sync(); err != nil {
		return err
	}
	old := l.file
	err := l.createFile()
	if l.file == old {
		return err
	}
	return errors.Join(err, old.Close())
}

// trim keeps Options.KeepBytes. After an error it is tried again a file later, and the log goes on.
func (l *Log) trim() {
	if l.opts.KeepBytes == 0 || l.slackBytes >= 0 || l.failed != nil {
		return
	}
	if err := l.deleteOldFiles(); err != nil {
		l.slackBytes = l.opts.MaxBytes
		l.opts.Logger.Error("cannot delete old audit files", "error", err)
	}
}

// deleteOldFiles records first what it deletes, so that the chain tells this from a loss. The oldest goes first, which
// leaves a whole chain at each step.
func (l *Log) deleteOldFiles() error {
	old, err := findSurplus(l.dir, l.opts.KeepBytes)
	l.slackBytes = old.slackBytes
	if err != nil || len(old.files) == 0 {
		return err
	}
	detail := fmt.Sprintf("deleting lines %d to %d, to keep the log within %d bytes", old.files[0].first, old.lastLine, l.opts.KeepBytes)
	if err := l.writeEntry(&Entry{Who: "coordinator", Method: trimMethod, Object: strconv.FormatUint(old.lastLine, 10), Code: "OK", Detail: detail, Sync: true}); err != nil {
		l.failed = err
		return err
	}
	for _, f := range old.files {
		if err := os.Remove(filepath.Join(l.dir, f.name)); err != nil {
			return err
		}
	}
	return nil
}

func (l *Log) sync() error {
	if !l.dirty {
		return nil
	}
	if err := l.file.Sync(); err != nil {
		return err
	}
	l.dirty = false
	return nil
}

// syncLoop periodically syncs the file and retries failed writes.
func (l *Log) syncLoop() {
	defer close(l.done)
	tick := time.NewTicker(l.opts.SyncEvery)
	defer tick.Stop()
	for {
		select {
		case <-l.stop:
			return
		case <-tick.C:
		}
		l.mu.Lock()
		// Retry without waiting for the next Append.
		if l.failed != nil && l.catchUp() == nil {
			l.opts.Logger.Info("the audit log can be written again")
		}
		if l.suppressed > 0 && l.opts.Now().Sub(l.window) >= time.Second {
			l.recordSuppressed()
		}
		l.trim()
		file, dirty := l.file, l.dirty
		l.dirty = false
		l.mu.Unlock()
		// Outside of the lock: a slow disk must not hold up the calls. A file
		// that was rotated away meanwhile was synced by that.
		if !dirty {
			continue
		}
		if err := file.Sync(); err != nil && !errors.Is(err, os.ErrClosed) {
			l.mu.Lock()
			l.failed, l.dirty = err, true
			l.mu.Unlock()
			l.opts.Logger.Error("the audit log cannot be synced", "error", err)
		}
	}
}

// Dir is the directory of the log.
func (l *Log) Dir() string { return l.dir }

// Head is number and hash of the last line.
func (l *Log) Head() Anchor {
	l.mu.Lock()
	defer l.mu.Unlock()
	return Anchor{l.seq, l.last}
}

// Close syncs and closes the log. A second Close is a no-op.
func (l *Log) Close() error {
	l.mu.Lock()
	if l.closed {
		l.mu.Unlock()
		return nil
	}
	l.closed = true
	late := l.catchUp()
	l.recordSuppressed()
	l.mu.Unlock()
	close(l.stop)
	<-l.done
	return errors.Join(late, l.file.Sync(), l.file.Close(), l.lock.Release())
}

func hashLine(line []byte) string {
	sum := sha256.Sum256(line)
	return hex.EncodeToString(sum[:])
}

func clip(s string) string { return text.Clip(s, maxText) }
