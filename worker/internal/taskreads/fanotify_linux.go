// SPDX-License-Identifier: Apache-2.0

package taskreads

import (
	"bytes"
	"encoding/binary"
	"errors"

	"golang.org/x/sys/unix"
)

const (
	fanotifyEvents = unix.FAN_OPEN | unix.FAN_MOVED_FROM | unix.FAN_ONDIR | unix.FAN_EVENT_ON_CHILD
	// atHandleFID asks for the handle by which fanotify names a file, also where files cannot be opened by handle.
	atHandleFID = 0x200
	// fsidBytes is the size of the id of a file system, with which a folderID begins.
	fsidBytes = 8
)

// folderID names a folder under all its paths: its file system, and a struct file_handle.
type folderID string

// fanotifyEvent is an open in a folder, or of the folder itself, whose name is then ".".
type fanotifyEvent struct {
	folder   folderID
	name     []byte
	isFolder bool
	// pid is 0 for another process than this one, unless this one is root.
	pid int
	// isOverflow says that events are lost. Nothing else is set then.
	isOverflow bool
}

// fanotifyGroup reports opens as inotify does, and also who has made them. Since Linux 5.13 that needs no privileges. It
// is not safe for concurrent use.
type fanotifyGroup struct {
	fd  int
	buf []byte
}

// openFanotify returns nil if the system refuses, as containers often do.
func openFanotify() *fanotifyGroup {
	fd, err := unix.FanotifyInit(unix.FAN_CLASS_NOTIF|unix.FAN_CLOEXEC|unix.FAN_NONBLOCK|unix.FAN_REPORT_DFID_NAME, unix.O_RDONLY)
	if err != nil {
		return nil
	}
	return &fanotifyGroup{fd: fd, buf: make([]byte, 64<<10)}
}

func idOfFolder(dir string) (folderID, error) {
	handle, _, err := unix.NameToHandleAt(unix.AT_FDCWD, dir, unix.AT_SYMLINK_FOLLOW|atHandleFID)
	if errors.Is(err, unix.EINVAL) { // before Linux 6.5
		handle, _, err = unix.NameToHandleAt(unix.AT_FDCWD, dir, unix.AT_SYMLINK_FOLLOW)
	}
	if err != nil {
		return "", err
	}
	var fs unix.Statfs_t
	if err := unix.Statfs(dir, &fs); err != nil {
		return "", err
	}
	id := make([]byte, 0, 64)
	for _, n := range []int32{fs.Fsid.Val[0], fs.Fsid.Val[1], int32(handle.Size()), handle.Type()} {
		id = binary.NativeEndian.AppendUint32(id, uint32(n))
	}
	return folderID(append(id, handle.Bytes()...)), nil
}

func (g *fanotifyGroup) mark(dir string) error {
	return unix.FanotifyMark(g.fd, unix.FAN_MARK_ADD|unix.FAN_MARK_ONLYDIR, fanotifyEvents, unix.AT_FDCWD, dir)
}

// unmark ends the events of a folder if it is still at dir. The mark of one that has moved goes with the folder.
func (g *fanotifyGroup) unmark(dir string, id folderID) {
	if now, _ := idOfFolder(dir); now == id {
		_ = unix.FanotifyMark(g.fd, unix.FAN_MARK_REMOVE, fanotifyEvents, unix.AT_FDCWD, dir) // it may have no mark
	}
}

// drain calls each for all events so far. The event is valid during that call.
func (g *fanotifyGroup) drain(each func(*fanotifyEvent)) {
	readQueue(g.fd, g.buf, func(b []byte) {
		for len(b) >= unix.FAN_EVENT_METADATA_LEN {
			end := int(binary.NativeEndian.Uint32(b))
			event := parseFanotifyEvent(b[:end])
			each(&event)
			b = b[end:]
		}
	})
}

// parseFanotifyEvent reads a struct fanotify_event_metadata and the struct fanotify_event_info_fid after it.
func parseFanotifyEvent(b []byte) fanotifyEvent {
	const infoHeaderBytes = 4
	const handleHeaderBytes = 8
	mask := binary.NativeEndian.Uint64(b[8:])
	info := b[binary.NativeEndian.Uint16(b[6:]):]
	if mask&unix.FAN_Q_OVERFLOW != 0 || len(info) < infoHeaderBytes+fsidBytes+handleHeaderBytes {
		return fanotifyEvent{isOverflow: true}
	}
	info = info[infoHeaderBytes:binary.NativeEndian.Uint16(info[2:])]
	idBytes := fsidBytes + handleHeaderBytes + int(binary.NativeEndian.Uint32(info[fsidBytes:]))
	name, _, _ := bytes.Cut(info[idBytes:], []byte{0})
	return fanotifyEvent{folder: folderID(info[:idBytes]), name: name, isFolder: mask&unix.FAN_ONDIR != 0, pid: int(int32(binary.NativeEndian.Uint32(b[20:])))}
}

func (g *fanotifyGroup) close() {
	_ = unix.Close(g.fd) // only read
}
