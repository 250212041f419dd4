// SPDX-License-Identifier: Apache-2.0

package stage

import (
	"encoding/binary"
	"path/filepath"
	"strings"
	"sync"

	"golang.org/x/sys/unix"
)

const (
	// dirEvents are those of a directory and of the names in it.
	dirEvents = unix.IN_CREATE | unix.IN_DELETE | unix.IN_MOVED_FROM | unix.IN_MOVED_TO | unix.IN_ATTRIB | unix.IN_ONLYDIR | unix.IN_DONT_FOLLOW
	// fileEvents are those of a file of the project, under whatever name it is written to. Writes
	// to mapped memory are no IN_MODIFY, and truncate(2) is no IN_CLOSE_WRITE.
	fileEvents = unix.IN_MODIFY | unix.IN_CLOSE_WRITE | unix.IN_ATTRIB | unix.IN_DONT_FOLLOW
)

// Watcher watches trees with inotify. All slots share one, since many systems allow a user only 128
// instances. The zero value is ready to use.
type Watcher struct {
	mu       sync.Mutex
	fd       int // 0: none was needed yet
	unusable bool
	byID     map[int32]watchedPath
	buf      []byte
}

type watchedPath struct {
	watch *watch
	path  string // relative to the tree
}

// watch is what a Watcher knows of one tree.
type watch struct {
	watcher *Watcher
	tree    *Tree
	ids     map[string]int32 // by path
	// Guarded by Watcher.mu; drain moves them to the tree.
	touched map[string]bool
	ended   map[string]int32 // ids of files and directories that were removed
	missed  bool             // the kernel has dropped events
}

// watch starts watching the top of a tree in dir. It returns nil if that fails, as when the user has too many
// watches.
func (w *Watcher) watch(t *Tree, dir string) *watch {
	if w == nil || !w.open() {
		return nil
	}
	h := &watch{watcher: w, tree: t, ids: make(map[string]int32, len(t.stamps)+1), touched: make(map[string]bool), ended: make(map[string]int32)}
	if !h.watchPath(dir, ".", dirEvents) {
		return nil
	}
	return h
}

func (w *Watcher) open() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.fd == 0 && !w.unusable {
		fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
		if w.unusable = err != nil; err == nil {
			w.fd, w.byID, w.buf = fd, make(map[int32]watchedPath), make([]byte, 64<<10)
		}
	}
	return !w.unusable
}

// Close closes the inotify instance. No tree may be in use.
func (w *Watcher) Close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.fd != 0 {
		_ = unix.Close(w.fd) // only read
		w.fd, w.unusable = 0, true
	}
}

// add watches an entry that was just put there, in the tree that is in dir now.
func (h *watch) add(dir string, e *entry) bool {
	if h == nil {
		return true
	}
	switch e.kind {
	case directory:
		return h.watchPath(dir, e.path, dirEvents)
	case copied:
		return h.watchPath(dir, e.path, fileEvents)
	default:
		return true // it has no content of its own
	}
}

func (h *watch) watchPath(dir, path string, events uint32) bool {
	h.watcher.mu.Lock()
	defer h.watcher.mu.Unlock()
	id, err := unix.InotifyAddWatch(h.watcher.fd, dir+"/"+path, events)
	if err != nil {
		return false
	}
	if old, ok := h.ids[path]; ok {
		h.watcher.removeWatch(old)
	}
	h.ids[path] = int32(id)
	h.watcher.byID[int32(id)] = watchedPath{h, path}
	return true
}

// remove ends the watch of an entry that leaves the tree.
func (h *watch) remove(path string) {
	if h == nil {
		return
	}
	h.watcher.mu.Lock()
	defer h.watcher.mu.Unlock()
	if id, ok := h.ids[path]; ok {
		h.watcher.removeWatch(id)
		delete(h.ids, path)
	}
}

// removeWatch ends a watch. Called under mu.
func (w *Watcher) removeWatch(id int32) {
	if _, ok := w.byID[id]; ok && w.fd != 0 {
		delete(w.byID, id)
		_, _ = unix.InotifyRmWatch(w.fd, uint32(id)) // it may be gone
	}
}

// drain moves all events so far to the tree. The kernel queues an event before the call that causes it
// returns, so those of an ended process are complete.
func (h *watch) drain() {
	w := h.watcher
	w.mu.Lock()
	defer w.mu.Unlock()
	w.readEvents()
	for path, written := range h.touched {
		h.tree.touched[path] = h.tree.touched[path] || written
	}
	clear(h.touched)
	for path, id := range h.ended {
		if h.ids[path] == id { // the worker has not replaced it since
			h.tree.forgetInode(path)
		}
	}
	clear(h.ended)
	h.tree.missedEvents = h.tree.missedEvents || h.missed
}

// readEvents empties the kernel's queue. Called under mu.
func (w *Watcher) readEvents() {
	for w.fd != 0 {
		n, err := unix.Read(w.fd, w.buf)
		if err == unix.EINTR {
			continue
		}
		if err != nil || n <= 0 {
			return
		}
		w.dispatchEvents(w.buf[:n])
	}
}

// dispatchEvents adds inotify events to the watches of their trees.
func (w *Watcher) dispatchEvents(b []byte) {
	for len(b) >= unix.SizeofInotifyEvent {
		id, mask := int32(binary.NativeEndian.Uint32(b)), binary.NativeEndian.Uint32(b[4:])
		end := unix.SizeofInotifyEvent + int(binary.NativeEndian.Uint32(b[12:]))
		name := strings.TrimRight(string(b[unix.SizeofInotifyEvent:end]), "\x00")
		b = b[end:]
		if mask&unix.IN_Q_OVERFLOW != 0 {
			for _, x := range w.byID {
				x.watch.missed = true
			}
			continue
		}
		x, ok := w.byID[id]
		switch {
		case !ok:
		case mask&unix.IN_IGNORED != 0:
			delete(w.byID, id)
			x.watch.ended[x.path] = id
		default:
			path := filepath.Join(x.path, name)
			x.watch.touched[path] = x.watch.touched[path] || mask&(unix.IN_MODIFY|unix.IN_CLOSE_WRITE) != 0
		}
	}
}

func (h *watch) close() {
	if h == nil {
		return
	}
	h.watcher.mu.Lock()
	defer h.watcher.mu.Unlock()
	// Each removal is an event, and a full queue would cost all other slots their trees.
	const removalsBetweenReads = 1024
	removed := 0
	for _, id := range h.ids {
		h.watcher.removeWatch(id)
		removed++
		if removed%removalsBetweenReads == 0 || removed == len(h.ids) {
			h.watcher.readEvents()
		}
	}
	h.ids = nil
}
