// SPDX-License-Identifier: Apache-2.0

package objstore

import (
	"io/fs"
	"os"
	"syscall"
)

// permissions are the owner, the group and the mode of a file.
type permissions struct {
	uid, gid int
	mode     fs.FileMode
}

func permissionsOf(info fs.FileInfo) permissions {
	p := permissions{mode: info.Mode() & (fs.ModePerm | fs.ModeSetgid | fs.ModeSticky)}
	if stat, ok := info.Sys().(*syscall.Stat_t); ok {
		p.uid = int(stat.Uid)
		p.gid = int(stat.Gid)
	}
	return p
}

// letsOthersWrite reports whether anybody but that user and root may write.
func (p permissions) letsOthersWrite(uid int) bool { return p.uid != uid || p.mode&0o022 != 0 }

// forFolder returns those of a folder in a store whose root has p. Whoever makes it may be left as its owner.
func (p permissions) forFolder() permissions {
	p.mode |= 0o700
	return p
}

// forLock returns those of a lock file, which every writer opens for writing.
func (p permissions) forLock() permissions {
	p.mode = p.mode&0o666 | 0o600
	return p
}

// forObject returns those of an object. A sticky root means that nobody changes another's files.
func (p permissions) forObject() permissions {
	if p.mode&fs.ModeSticky != 0 {
		p.mode &^= 0o022
	}
	return p.forLock()
}

// applyTo does as much as this process may: only root can give a file away, and some file systems have neither owners
// nor modes. What is left undone exposes nothing, since the store's root guards all below it.
func (p permissions) applyTo(f *os.File) {
	info, err := f.Stat()
	if err != nil {
		return
	}
	has := permissionsOf(info)
	if has.gid != p.gid {
		_ = f.Chown(-1, p.gid)
	}
	if has.mode != p.mode {
		if err := f.Chmod(p.mode); err != nil {
			_ = f.Chmod(p.mode &^ fs.ModeSetgid) // systemd's RestrictSUIDSGID refuses that bit
		}
	}
	if has.uid != p.uid {
		_ = f.Chown(p.uid, -1)
	}
}
