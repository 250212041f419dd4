// SPDX-License-Identifier: Apache-2.0

package unixaccount

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// programDirs stands in for PATH, which must not decide whose rights a task gets. The last is that of NixOS.
var programDirs = []string{"/usr/bin", "/bin", "/run/current-system/sw/bin"}

const (
	// getentNotFound is the exit status for an unknown name.
	getentNotFound = 2
	defaultShell   = "/bin/sh"
)

// findAccount asks the programs in dirs.
func findAccount(ctx context.Context, dirs []string, name string) (Account, error) {
	entry, err := runProgram(ctx, dirs, "getent", "passwd", name)
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.ExitCode() == getentNotFound {
		return Account{}, ErrUnknown
	}
	var groups string
	if err == nil {
		groups, err = runProgram(ctx, dirs, "id", "-G", name)
	}
	if errors.Is(err, exec.ErrNotFound) {
		return findLocalAccount(name)
	}
	if err != nil {
		return Account{}, err
	}
	f := strings.Split(entry, ":") // name, password, user id, group id, comment, home, shell
	if len(f) != 7 {
		return Account{}, fmt.Errorf("getent has printed %d fields, want 7", len(f))
	}
	return withIDs(Account{Name: f[0], Home: f[5], Shell: cmp.Or(f[6], defaultShell)}, f[2], f[3], strings.Fields(groups))
}

func findLocalAccount(name string) (Account, error) {
	u, err := user.Lookup(name)
	if errors.Is(err, user.UnknownUserError(name)) {
		return Account{}, ErrUnknown
	}
	if err != nil {
		return Account{}, err
	}
	groups, err := u.GroupIds()
	if err != nil {
		return Account{}, err
	}
	return withIDs(Account{Name: u.Username, Home: u.HomeDir, Shell: defaultShell}, u.Uid, u.Gid, groups)
}

func withIDs(a Account, uid, gid string, groups []string) (Account, error) {
	var ids []uint32
	for _, word := range append([]string{uid, gid}, groups...) {
		id, err := strconv.ParseUint(word, 10, 32)
		if err != nil {
			return Account{}, fmt.Errorf("%q is no user or group id", word)
		}
		ids = append(ids, uint32(id))
	}
	a.UID = ids[0]
	a.GID = ids[1]
	a.Groups = slices.Compact(slices.Sorted(slices.Values(ids[1:])))
	return a, nil
}

// runProgram returns the first line that the program prints.
func runProgram(ctx context.Context, dirs []string, program string, args ...string) (string, error) {
	for _, dir := range dirs {
		path, err := exec.LookPath(filepath.Join(dir, program))
		if err != nil {
			continue
		}
		cmd := exec.CommandContext(ctx, path, args...)
		cmd.WaitDelay = time.Second
		out, err := cmd.Output()
		if err != nil {
			return "", fmt.Errorf("%s: %w", program, cmp.Or(ctx.Err(), err))
		}
		line, _, _ := strings.Cut(string(out), "\n")
		return line, nil
	}
	return "", exec.ErrNotFound
}
