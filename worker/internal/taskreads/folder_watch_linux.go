// SPDX-License-Identifier: Apache-2.0

package taskreads

import (
	"encoding/binary"
	"errors"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// drainInterval keeps the kernel's queue of 16,384 events from overflowing below 300,000 opens a second.
	drainInterval = 50 * time.Millisecond
	// maxOpened bounds the names that one subscriber collects.
	maxOpened = 100_000
)

// folderWatch is an inotify instance for opens. It is not that of package stage, where an overflow costs a new copy of
// the project. The zero value is ready.
type folderWatch struct {
	mu      sync.Mutex // also guards all subscribers
	fd      int        // 0: none was needed yet; negative: there is none
	folders map[int][]watchedFolder
	active  map[*subscriber]bool
	timer   *time.Timer // nil: no drain is planned
	buf     []byte
}

type watchedFolder struct {
	subscriber *subscriber
	name       string
}

// addFolder reports the opens in dir to s, as paths below name. It returns false if it cannot.
func (w *folderWatch) addFolder(s *subscriber, dir, name string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.fd == 0 {
		w.fd, _ = unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK) // after an error, each watch fails
		w.folders, w.active, w.buf = map[int][]watchedFolder{}, map[*subscriber]bool{}, make([]byte, 64<<10)
	}
	id, err := unix.InotifyAddWatch(w.fd, dir, unix.IN_OPEN|unix.IN_MOVED_FROM|unix.IN_ONLYDIR)
	if err != nil {
		return errors.Is(err, unix.ENOENT) // then nothing in it can be opened
	}
	w.folders[id], s.watches = append(w.folders[id], watchedFolder{s, name}), append(s.watches, id)
	return true
}

func (w *folderWatch) removeFolders(s *subscriber) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, id := range s.watches {
		w.folders[id] = slices.DeleteFunc(w.folders[id], func(f watchedFolder) bool { return f.subscriber == s })
		if len(w.folders[id]) == 0 {
			delete(w.folders, id)
			_, _ = unix.InotifyRmWatch(w.fd, uint32(id)) // the folder may be gone
		}
	}
	s.watches = nil
	delete(w.active, s)
}

// takeOpens returns what s has collected, and sets whether it goes on collecting. The kernel queues an event before the
// call that causes it returns, so the events of an ended process are complete.
func (w *folderWatch) takeOpens(s *subscriber, isActive bool) (opened map[openEvent]bool, isComplete bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(s.watches) == 0 {
		return nil, true
	}
	w.drainEvents()
	opened, s.opened = s.opened, nil
	if isActive {
		w.active[s] = true
	} else {
		delete(w.active, s)
	}
	w.planDrain()
	return opened, !s.hasMissed
}

func (w *folderWatch) planDrain() {
	if w.timer != nil || len(w.active) == 0 || w.fd < 0 {
		return
	}
	w.timer = time.AfterFunc(drainInterval, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.timer = nil
		w.drainEvents()
		w.planDrain()
	})
}

func (w *folderWatch) drainEvents() {
	for {
		n, err := unix.Read(w.fd, w.buf) // it does not block, so no signal interrupts it
		if err != nil {
			return
		}
		for b := w.buf[:n]; len(b) >= unix.SizeofInotifyEvent; {
			end := unix.SizeofInotifyEvent + int(binary.NativeEndian.Uint32(b[12:]))
			w.dispatchEvent(int(binary.NativeEndian.Uint32(b)), binary.NativeEndian.Uint32(b[4:]), b[unix.SizeofInotifyEvent:end])
			b = b[end:]
		}
		if n < len(w.buf)/2 {
			return // the queue was empty
		}
	}
}

func (w *folderWatch) dispatchEvent(id int, mask uint32, name []byte) {
	if mask&unix.IN_Q_OVERFLOW != 0 {
		for s := range w.active {
			s.hasMissed = true
		}
	}
	if mask&(unix.IN_OPEN|unix.IN_MOVED_FROM) == 0 {
		return
	}
	folders := w.folders[id]
	var job *Recorder
	isShared := false
	for _, f := range folders {
		if w.active[f.subscriber] {
			isShared, job = isShared || job != nil && job != f.subscriber.job, f.subscriber.job
		}
	}
	for _, f := range folders {
		s := f.subscriber
		if !w.active[s] {
			continue
		}
		if s.opened == nil {
			s.opened = map[openEvent]bool{}
		}
		if len(s.opened) < maxOpened {
			s.opened[openEvent{path.Join(f.name, strings.TrimRight(string(name), "\x00")), mask&unix.IN_ISDIR != 0, isShared}] = true
		} else {
			s.hasMissed = true
		}
	}
}

func (w *folderWatch) close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.fd > 0 {
		_ = unix.Close(w.fd) // only read
	}
	w.fd = -1
}
