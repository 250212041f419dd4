// SPDX-License-Identifier: Apache-2.0

package sandbox

import (
	"errors"
	"fmt"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/sys/filerights"
)

// User is the user that tasks run as. The zero value is the default: ids of their own where the worker
// is root, the worker's own user elsewhere.
type User struct {
	// None: as the worker, and without the other layers.
	None bool
	// Name is the account, for its home directory; empty for numbers.
	Name string
	// Home is the account's directory.
	Home string
	// First and Last are the user ids; equal: one for all tasks. 0: the default.
	First, Last uint32
	// GID is the group with one user id; of a range, each has the group of its
	// own number.
	GID uint32
	// Groups are the other groups of the account.
	Groups []uint32
}

// maxUID leaves out -1, which stands for "no change".
const maxUID = 1<<32 - 2

// PerSlot reports whether every slot has its own UID.
func (u User) PerSlot() bool { return u.Last > u.First }

// ParseUser reads "auto" (or nothing), "none", the name of an account, a user
// id, or a range FIRST-LAST of user ids that belong to nobody.
func ParseUser(s string) (User, error) {
	switch s {
	case "", "auto":
		return User{}, nil
	case "none":
		return User{None: true}, nil
	}
	if first, last, ok := strings.Cut(s, "-"); ok && isDigits(first) && isDigits(last) {
		a, aerr := strconv.ParseUint(first, 10, 32)
		b, berr := strconv.ParseUint(last, 10, 32)
		if err := errors.Join(aerr, berr); err != nil || b > maxUID {
			return User{}, fmt.Errorf("task-user %q: not a range of user ids", s)
		}
		if a == 0 || b < a+1 {
			return User{}, fmt.Errorf("task-user %q: want FIRST-LAST, above 0 and rising", s)
		}
		return User{First: uint32(a), Last: uint32(b)}, nil
	}
	account, err := lookupAccount(s)
	if err != nil {
		return User{}, fmt.Errorf("task-user %q: %w; want an account of this machine, a user id, FIRST-LAST, auto or none", s, err)
	}
	if account.First == 0 {
		return User{}, fmt.Errorf("task-user %q: is root, which cannot be sandboxed; use none to run without a sandbox", s)
	}
	return account, nil
}

// HomeInImages returns an account's home if its tasks have that in their images; empty: the node has none for it.
func HomeInImages(home string, account *filerights.Rights) string {
	home = filepath.Clean(home)
	if !filepath.IsAbs(home) || home == "/" {
		return ""
	}
	if _, err := account.Stat(home + "/."); err != nil { // with the dot, an automounter mounts it
		return ""
	}
	return home
}

func isDigits(s string) bool {
	return s != "" && strings.Trim(s, "0123456789") == ""
}

func lookupAccount(s string) (User, error) {
	if isDigits(s) {
		id, err := strconv.ParseUint(s, 10, 32)
		if err != nil || id > maxUID {
			return User{}, errors.New("not a user id")
		}
		if a, err := user.LookupId(s); err == nil {
			return fromAccount(a)
		}
		return User{First: uint32(id), Last: uint32(id), GID: uint32(id)}, nil
	}
	a, err := user.Lookup(s)
	if err != nil {
		return User{}, errors.New("no such account")
	}
	return fromAccount(a)
}

func fromAccount(a *user.User) (User, error) {
	uid, uerr := strconv.ParseUint(a.Uid, 10, 32)
	gid, gerr := strconv.ParseUint(a.Gid, 10, 32)
	if err := errors.Join(uerr, gerr); err != nil {
		return User{}, fmt.Errorf("account has no numeric ids: %w", err)
	}
	u := User{Name: a.Username, Home: a.HomeDir, First: uint32(uid), Last: uint32(uid), GID: uint32(gid)}
	ids, err := a.GroupIds()
	if err != nil {
		return User{}, fmt.Errorf("its groups: %w", err)
	}
	for _, s := range ids {
		// Group 0 owns files of the system that only root's group may read.
		if id, err := strconv.ParseUint(s, 10, 32); err == nil && id != gid && id != 0 {
			u.Groups = append(u.Groups, uint32(id))
		}
	}
	return u, nil
}
