// SPDX-License-Identifier: Apache-2.0

package embedded

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

// IsRootAsGuest reports whether this process is root and dir is another user's. Instance.Close then
// gives that user the files that were made there, and must not be skipped.
func IsRootAsGuest(dir string) bool {
	if os.Geteuid() != 0 {
		return false
	}
	uid, ok := ownerOf(dir)
	return ok && uid != 0
}

// ExplainPermission adds the remedy to err if files that root has left in this user's directory may be
// its cause. err may be nil.
func ExplainPermission(dir string, err error) error {
	return explainPermission(dir, os.Geteuid(), err)
}

func explainPermission(dir string, user int, err error) error {
	// By its text, since an error loses its type on the way from the coordinator.
	if err == nil || user == 0 || !strings.Contains(err.Error(), syscall.EACCES.Error()) && !strings.Contains(err.Error(), syscall.EPERM.Error()) {
		return err
	}
	dir, absErr := filepath.Abs(dir)
	isUsers := func(path string) bool { uid, ok := ownerOf(path); return ok && uid == user }
	if absErr != nil || !isUsers(dir) && !isUsers(filepath.Dir(dir)) {
		return err
	}
	// This may be a hard link to the installed program, which chown would give away too.
	program := filepath.Join(dir, "worker", "bin")
	found := false
	_ = filepath.WalkDir(dir, func(path string, e fs.DirEntry, _ error) error { // what cannot be read is passed over
		if uid, ok := ownerOf(path); ok && uid == 0 && filepath.Dir(path) != program && e != nil && e.Type()&fs.ModeSymlink == 0 {
			found = true
			return fs.SkipAll
		}
		return nil
	})
	if !found {
		return err
	}
	quote := func(path string) string { return "'" + strings.ReplaceAll(path, "'", `'\''`) + "'" }
	return fmt.Errorf("%w; files there belong to root: get them back with `sudo rm -rf %s && sudo chown -R %d %s`", err, quote(program), user, quote(dir))
}

func ownerOf(path string) (uid int, ok bool) {
	info, err := os.Stat(path)
	if err != nil {
		return 0, false
	}
	st, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return 0, false
	}
	return int(st.Uid), true
}
