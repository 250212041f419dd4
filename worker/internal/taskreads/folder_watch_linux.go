// SPDX-License-Identifier: Apache-2.0

package taskreads

import (
	"bytes"
	"encoding/binary"
	"errors"
	"os"
	"path"
	"slices"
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

// folderWatch reports the opens in folders. It uses fanotify, by which it leaves out those of the worker itself. Where the
// system or the file system has none it uses inotify, and they count as a task's. That instance is not the one of package
// stage, where an overflow costs a new copy of the project. The zero value is ready.
type folderWatch struct {
	// supervisorPID returns 0 while there is no supervisor. It may be nil, and is set before the first use.
	supervisorPID func() int

	mu       sync.Mutex // also guards all subscribers
	folders  map[folderKey][]watchedFolder
	active   map[*subscriber]bool
	timer    *time.Timer // nil: no drain is planned
	isClosed bool

	fanotify *fanotifyGroup // nil: there is none
	// reportsByID has the file systems that were tried, and whether fanotify names their folders as idOfFolder does.
	reportsByID map[folderID]bool

	inotify int // 0: none was needed yet; negative: there is none
	buf     []byte
}

type watchedFolder struct {
	subscriber *subscriber
	name       string
}

// open is called under mu.
func (w *folderWatch) open() {
	if w.folders == nil && !w.isClosed {
		w.folders = map[folderKey][]watchedFolder{}
		w.active = map[*subscriber]bool{}
		w.reportsByID = map[folderID]bool{}
		w.fanotify = openFanotify()
	}
}

// openAsWorker precedes calls with the rights of a user, with which fanotify would not name the processes.
func (w *folderWatch) openAsWorker() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.open()
}

// addFolder reports the opens in dir to s, as paths below name. It returns false if it cannot.
func (w *folderWatch) addFolder(s *subscriber, dir, name string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.open()
	key, err := w.watchWithFanotify(dir)
	if err != nil && !errors.Is(err, unix.ENOENT) {
		key, err = w.watchWithInotify(dir)
	}
	if err != nil {
		return errors.Is(err, unix.ENOENT) // then nothing in it can be opened
	}
	w.subscribe(s, key, dir, name)
	return true
}

// addSubfolder reports the opens of dir itself, which lies in a folder of addFolder. inotify does so anyway.
func (w *folderWatch) addSubfolder(s *subscriber, dir, name string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.fanotify == nil {
		return
	}
	if id, err := idOfFolder(dir); err == nil {
		w.subscribe(s, folderKey{id: string(id)}, dir, name)
	}
}

func (w *folderWatch) subscribe(s *subscriber, key folderKey, dir, name string) {
	w.folders[key] = append(w.folders[key], watchedFolder{s, name})
	s.watches = append(s.watches, folderAt{key, dir})
}

func (w *folderWatch) watchWithFanotify(dir string) (folderKey, error) {
	if w.fanotify == nil {
		return folderKey{}, errors.ErrUnsupported
	}
	id, err := idOfFolder(dir)
	if err != nil {
		return folderKey{}, err
	}
	works, wasTried := w.reportsByID[id[:fsidBytes]]
	if wasTried && !works {
		return folderKey{}, errors.ErrUnsupported
	}
	if err := w.fanotify.mark(dir); err != nil {
		return folderKey{}, err
	}
	if !wasTried && !w.tryFileSystem(dir, id) {
		w.fanotify.unmark(dir, id)
		return folderKey{}, errors.ErrUnsupported
	}
	return folderKey{id: string(id)}, nil
}

// tryFileSystem opens a marked folder, and reports whether that has arrived under its id. If a file system named it
// otherwise, all reads would be lost, and wrong results be reused.
func (w *folderWatch) tryFileSystem(dir string, id folderID) (works bool) {
	w.drainEvents() // makes room
	f, err := os.Open(dir)
	if err != nil {
		return false
	}
	_ = f.Close() // only read
	w.drainFanotify(func(event *fanotifyEvent) { works = works || event.folder == id })
	w.reportsByID[id[:fsidBytes]] = works
	return works
}

func (w *folderWatch) watchWithInotify(dir string) (folderKey, error) {
	if w.inotify == 0 {
		w.inotify, _ = unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK) // after an error, each watch fails
		w.buf = make([]byte, 64<<10)
	}
	watch, err := unix.InotifyAddWatch(w.inotify, dir, unix.IN_OPEN|unix.IN_MOVED_FROM|unix.IN_ONLYDIR)
	return folderKey{watch: watch}, err
}

func (w *folderWatch) removeFolders(s *subscriber) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, at := range s.watches {
		w.folders[at.key] = slices.DeleteFunc(w.folders[at.key], func(f watchedFolder) bool { return f.subscriber == s })
		if len(w.folders[at.key]) > 0 {
			continue
		}
		delete(w.folders, at.key)
		if at.key.id == "" {
			_, _ = unix.InotifyRmWatch(w.inotify, uint32(at.key.watch)) // the folder may be gone
		} else if w.fanotify != nil {
			w.fanotify.unmark(at.dir, folderID(at.key.id))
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
	if w.timer != nil || len(w.active) == 0 || w.isClosed {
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

// readQueue calls parse with the events of a queue until that is empty.
func readQueue(fd int, buf []byte, parse func(events []byte)) {
	for {
		n, err := unix.Read(fd, buf) // it does not block, so no signal interrupts it
		if err != nil {
			return
		}
		parse(buf[:n])
		if n < len(buf)/2 {
			return
		}
	}
}

func (w *folderWatch) drainEvents() {
	if w.fanotify != nil {
		w.drainFanotify(func(*fanotifyEvent) {})
	}
	if w.inotify > 0 {
		readQueue(w.inotify, w.buf, w.dispatchInotifyEvents)
	}
}

// drainFanotify passes the events of the worker itself to own.
func (w *folderWatch) drainFanotify(own func(*fanotifyEvent)) {
	w.fanotify.drain(func(event *fanotifyEvent) {
		switch {
		case event.isOverflow:
			w.noteOverflow()
		case w.isOfWorker(event.pid):
			own(event)
		default:
			w.dispatchOpen(folderKey{id: string(event.folder)}, event.name, event.isFolder)
		}
	})
}

var ownPID = os.Getpid()

// isOfWorker includes the supervisor, whose sandbox goes through a task's directory to change its owner.
func (w *folderWatch) isOfWorker(pid int) bool {
	if pid == 0 || w.supervisorPID == nil {
		return pid == ownPID
	}
	return pid == ownPID || pid == w.supervisorPID()
}

func (w *folderWatch) dispatchInotifyEvents(b []byte) {
	for len(b) >= unix.SizeofInotifyEvent {
		end := unix.SizeofInotifyEvent + int(binary.NativeEndian.Uint32(b[12:]))
		watch := int(binary.NativeEndian.Uint32(b))
		mask := binary.NativeEndian.Uint32(b[4:])
		if mask&unix.IN_Q_OVERFLOW != 0 {
			w.noteOverflow()
		}
		if mask&(unix.IN_OPEN|unix.IN_MOVED_FROM) != 0 {
			w.dispatchOpen(folderKey{watch: watch}, bytes.TrimRight(b[unix.SizeofInotifyEvent:end], "\x00"), mask&unix.IN_ISDIR != 0)
		}
		b = b[end:]
	}
}

func (w *folderWatch) noteOverflow() {
	for s := range w.active {
		s.hasMissed = true
	}
}

func (w *folderWatch) dispatchOpen(key folderKey, name []byte, isFolder bool) {
	folders := w.folders[key]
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
			s.opened[openEvent{path.Join(f.name, string(name)), isFolder, isShared}] = true
		} else {
			s.hasMissed = true
		}
	}
}

func (w *folderWatch) close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.inotify > 0 {
		_ = unix.Close(w.inotify) // only read
	}
	if w.fanotify != nil {
		w.fanotify.close()
	}
	w.inotify = -1
	w.fanotify = nil
	w.isClosed = true
}
