// SPDX-License-Identifier: Apache-2.0

package hostcache

import (
	"crypto/rand"
	"errors"
	"io/fs"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/gofrs/flock"

	"github.com/volley-batch/volley/internal/sys/atomicfile"
)

const (
	// A holder touches its directory every beatEvery. Other machines, which may not see its lock, take it for dead
	// after deadAfter.
	beatEvery, deadAfter = time.Minute, time.Hour
	// spareLogLines is by how many lines a log may outgrow twice its holds before it is written anew.
	spareLogLines = 1000

	// Names in the directory of a holder. The log has a line "+KIND/KEY" for a hold, and "-KIND/KEY" for its end.
	holderLock, holderLog = "lock", "log"
)

// holder tells other processes what this one holds. A lock for each entry would take too many descriptors.
type holder struct {
	parent string

	mu       sync.Mutex
	counts   map[string]int // by KIND/KEY
	dir      string         // empty: not made yet
	lock     *flock.Flock
	beat     *time.Timer
	pending  []string // lines that are not in the log yet
	logLines int      // 0: the log must be written anew
}

// count adds +1 or -1 to the holds of entries, and reports whether one has begun or ended.
func (h *holder) count(kind string, keys []string, change int) (needsFlush bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.counts == nil {
		h.counts = map[string]int{}
	}
	before := len(h.pending)
	for _, key := range keys {
		name := kind + "/" + key
		switch was := h.counts[name]; {
		case was == 0 && change > 0:
			h.counts[name], h.pending = 1, append(h.pending, "+"+name+"\n")
		case was == 1 && change < 0:
			delete(h.counts, name)
			h.pending = append(h.pending, "-"+name+"\n")
		case was > 0:
			h.counts[name] += change
		}
	}
	return len(h.pending) > before
}

// flush brings the log up to date.
func (h *holder) flush() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	lines := h.pending
	h.pending = nil
	if h.logLines > 0 && h.logLines < 2*len(h.counts)+spareLogLines {
		if err := appendLines(filepath.Join(h.dir, holderLog), lines); err == nil {
			h.logLines += len(lines)
			return nil
		}
	}
	h.logLines = 0
	if err := h.register(); err != nil {
		return err
	}
	var all []byte
	for name := range h.counts {
		all = append(all, "+"+name+"\n"...)
	}
	err := atomicfile.WriteNoSync(filepath.Join(h.dir, holderLog), all, 0o600)
	if err == nil {
		h.logLines = len(h.counts)
	}
	return err
}

// appendLines closes the file, which is when NFS shows the lines to other machines.
func appendLines(path string, lines []string) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(strings.Join(lines, ""))
	return errors.Join(err, f.Close())
}

// register makes and locks the holder's directory, unless that exists. Called under mu.
func (h *holder) register() error {
	if modeOf(h.dir).IsDir() {
		return nil
	}
	h.unregister()
	dir := filepath.Join(h.parent, hostPrefix()+rand.Text())
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	lock := flock.New(filepath.Join(dir, holderLock))
	if err := lock.Lock(); err != nil {
		return errors.Join(err, os.RemoveAll(dir))
	}
	h.dir, h.lock, h.beat = dir, lock, time.AfterFunc(beatEvery, h.sendBeat)
	return nil
}

func (h *holder) sendBeat() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.dir != "" {
		touch(h.dir)
		h.beat.Reset(beatEvery)
	}
}

func (h *holder) unregister() {
	if h.dir != "" {
		h.beat.Stop()
		_ = h.lock.Close() // nothing was written to it
		os.RemoveAll(h.dir)
		h.dir, h.logLines = "", 0
	}
}

func (h *holder) close() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for name := range h.counts {
		touch(markerPath(filepath.Dir(h.parent), name))
	}
	h.unregister()
	clear(h.counts)
}

// hostPrefix begins the names of this machine's holders.
func hostPrefix() string {
	host, _ := os.Hostname() // it does not fail
	return url.QueryEscape(host) + "@"
}

// readHolds returns the entries that live processes hold, and removes the directories of dead ones.
func readHolds(parent string) (map[string]bool, error) {
	holders, err := os.ReadDir(parent)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	all := map[string]bool{}
	for _, h := range holders {
		dir := filepath.Join(parent, h.Name())
		log, err := os.ReadFile(filepath.Join(dir, holderLog))
		if errors.Is(err, fs.ErrNotExist) {
			continue // it may not have its lock yet
		} else if err != nil {
			return nil, err
		}
		if isHolderDead(dir) {
			os.RemoveAll(dir)
			continue
		}
		held := map[string]bool{}
		for line := range strings.Lines(string(log)) {
			if name := strings.TrimSuffix(line[1:], "\n"); line[0] == '+' {
				held[name] = true
			} else {
				delete(held, name)
			}
		}
		maps.Copy(all, held)
	}
	return all, nil
}

func isHolderDead(dir string) bool {
	lock := flock.New(filepath.Join(dir, holderLock), flock.SetFlag(os.O_RDONLY))
	defer lock.Close() //nolint:errcheck // nothing was written to it
	if isFree, err := lock.TryRLock(); !isFree && !errors.Is(err, fs.ErrNotExist) {
		return false
	}
	info, err := os.Stat(dir)
	return strings.HasPrefix(filepath.Base(dir), hostPrefix()) || err == nil && time.Since(info.ModTime()) > deadAfter
}
