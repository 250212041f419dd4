// SPDX-License-Identifier: Apache-2.0

package folderlog

import (
	"encoding/binary"
	"fmt"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// watcher is an instance of inotify. If the user has too many of them, it reports nothing.
type watcher struct {
	fd  int // -1: there is none
	buf []byte
}

func newWatcher() *watcher {
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		fd = -1
	}
	return &watcher{fd: fd, buf: make([]byte, 16<<10)}
}

// watchFolder takes an open folder, since the task could put a link at any path.
func (w *watcher) watchFolder(folder *os.File) (int32, error) {
	const mask = unix.IN_CREATE | unix.IN_DELETE | unix.IN_MOVE | unix.IN_CLOSE_WRITE | unix.IN_ONLYDIR
	watch, err := unix.InotifyAddWatch(w.fd, fmt.Sprintf("/proc/self/fd/%d", folder.Fd()), mask)
	return int32(watch), err
}

// readEvents empties the kernel's queue.
func (w *watcher) readEvents() (events []folderEvent, isComplete bool) {
	isComplete = true
	for {
		n, err := unix.Read(w.fd, w.buf)
		if err != nil || n <= 0 {
			return events, isComplete
		}
		for rest := w.buf[:n]; len(rest) >= unix.SizeofInotifyEvent; {
			mask := binary.NativeEndian.Uint32(rest[4:])
			end := unix.SizeofInotifyEvent + int(binary.NativeEndian.Uint32(rest[12:]))
			if mask&unix.IN_Q_OVERFLOW != 0 {
				isComplete = false
			}
			if mask&(unix.IN_ISDIR|unix.IN_CLOSE_WRITE) != 0 {
				events = append(events, folderEvent{
					watch:        int32(binary.NativeEndian.Uint32(rest)),
					cookie:       binary.NativeEndian.Uint32(rest[8:]),
					name:         strings.TrimRight(string(rest[unix.SizeofInotifyEvent:end]), "\x00"),
					hasArrived:   mask&(unix.IN_MOVED_TO|unix.IN_CREATE) != 0,
					isClosedFile: mask&unix.IN_CLOSE_WRITE != 0,
				})
			}
			rest = rest[end:]
		}
	}
}

// awaitEvent blocks until readEvents has something to read, at most for limit.
func (w *watcher) awaitEvent(limit time.Duration) {
	_, _ = unix.Poll([]unix.PollFd{{Fd: int32(w.fd), Events: unix.POLLIN}}, int(limit.Milliseconds())) // waking early is harmless
}

func (w *watcher) close() {
	_ = unix.Close(w.fd) // it was only read
	w.fd = -1
}
