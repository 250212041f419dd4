// SPDX-License-Identifier: Apache-2.0

package dirlock

import (
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
)

// The names of a token that nobody has.
const (
	freeToken      = "free"
	abandonedToken = "abandoned" // taken from a holder that had fallen silent
)

// Holder is a process that has a lock.
type Holder struct {
	// PID is 0 and Host is empty if they are not known.
	PID  int
	Host string
	// Elsewhere is set if the process runs on another machine.
	Elsewhere bool
}

func (h Holder) String() string {
	switch {
	case h.PID == 0:
		return "another process"
	case h.Elsewhere:
		return fmt.Sprintf("process %d on %s", h.PID, h.Host)
	}
	return fmt.Sprintf("process %d", h.PID)
}

// identity is what a token says about its holder.
type identity struct {
	pid        int
	host, boot string
	// mount is the device number of the lock file. Processes with the same boot and mount see each other's
	// flock. It is empty if flock excludes nobody there.
	mount string
}

func (id identity) tokenName(beat int64) string {
	return url.Values{
		"pid": {strconv.Itoa(id.pid)}, "host": {id.host}, "boot": {id.boot}, "mount": {id.mount}, "beat": {strconv.FormatInt(beat, 10)},
	}.Encode()
}

// parseToken leaves empty what the name does not say.
func parseToken(name string) identity {
	v, _ := url.ParseQuery(name)
	pid, _ := strconv.Atoi(v.Get("pid"))
	return identity{pid: pid, host: v.Get("host"), boot: v.Get("boot"), mount: v.Get("mount")}
}

// isForeign reports whether a token may have a live holder although id got the flock.
func (id identity) isForeign(token string) bool {
	if token == freeToken || token == abandonedToken {
		return false
	}
	other := parseToken(token)
	return id.boot == "" || id.mount == "" || other.boot != id.boot || other.mount != id.mount
}

// holderOf describes, as id sees it, the first holder that the tokens name.
func (id identity) holderOf(tokens []string) Holder {
	for _, token := range tokens {
		if other := parseToken(token); other.pid != 0 {
			return Holder{PID: other.pid, Host: other.host, Elsewhere: other.boot != id.boot || id.boot == "" && other.host != id.host}
		}
	}
	return Holder{}
}

// tokenDir returns the directory with the token of the lock at path.
func tokenDir(path string) string { return path + ".owner" }

// listTokens returns the sorted tokens of a lock. There is one, except in a new lock, and in a directory that
// was copied over another.
func listTokens(path string) ([]string, error) {
	entries, err := os.ReadDir(tokenDir(path))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	var names []string
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names, nil
}

// createToken gives a lock its first token. The directory appears with the token in it, so that only one of
// several processes succeeds; the others get fs.ErrExist.
func createToken(path, name string) error {
	dir := tokenDir(path)
	staged, err := os.MkdirTemp(filepath.Dir(dir), filepath.Base(dir)+".")
	if err != nil {
		return err
	}
	defer os.RemoveAll(staged) // it is gone after a success
	if err := os.WriteFile(filepath.Join(staged, name), nil, 0o600); err != nil {
		return err
	}
	_ = os.Remove(dir) // succeeds only if it is empty
	return os.Rename(staged, dir)
}

// renameToken fails with fs.ErrNotExist if somebody else has renamed the token first.
func renameToken(dir *os.Root, from, to string) error {
	err := dir.Rename(from, to)
	if errors.Is(err, fs.ErrNotExist) {
		// An NFS client repeats a rename whose reply was lost.
		if _, statErr := dir.Lstat(to); statErr == nil {
			return nil
		}
	}
	return err
}
