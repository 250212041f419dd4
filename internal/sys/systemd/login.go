// SPDX-License-Identifier: Apache-2.0

package systemd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/user"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/godbus/dbus/v5"
)

const (
	// loginScopePrefix begins the names of the scopes of LeaveLogin.
	loginScopePrefix = "volley-login-"
	// loginLeaf is the cgroup, in such a scope, of the processes that have no other.
	loginLeaf = "main"
	// loginTimeout bounds the talk with the user's manager, for which a task may wait.
	loginTimeout = 5 * time.Second
)

// placeKind says what a cgroup is to a user who has logged in.
type placeKind uint8

const (
	// elsewhere is a service, a container, a job of Slurm, another user's login, or a task's cgroup. Whoever has put a
	// process there wants to find and stop it there.
	elsewhere placeKind = iota
	// inSession is the scope of a login, as by ssh. It belongs to the machine's manager.
	inSession
	// inTerminal is a scope of the user's manager, as tmux and desktops make them.
	inTerminal
	// inLoginScope is where LeaveLogin has put this process, or the one that has started it.
	inLoginScope
)

// place is where a process of a user is. Cgroups are paths from the top of the hierarchy.
type place struct {
	root   string // of the file system
	uid    int
	cgroup string
}

func findPlace(root string) place {
	return place{root: root, uid: os.Geteuid(), cgroup: readOwnCgroup(root)}
}

func (p place) userSlice() string { return fmt.Sprintf("/user.slice/user-%d.slice", p.uid) }

func (p place) userManager() string { return fmt.Sprintf("%s/user@%d.service", p.userSlice(), p.uid) }

func (p place) dir(cgroup string) string { return filepath.Join(p.root, "sys/fs/cgroup", cgroup) }

// unitName is for a process in a unit's own cgroup, whose name systemd may have begun with "_".
func (p place) unitName() string { return strings.TrimPrefix(path.Base(p.cgroup), "_") }

// readWords takes a file that cannot be read for empty.
func (p place) readWords(cgroup, file string) []string {
	text, _ := os.ReadFile(filepath.Join(p.dir(cgroup), file))
	return strings.Fields(string(text))
}

func (p place) kind() placeKind {
	parent := path.Dir(p.cgroup)
	name := path.Base(p.cgroup)
	units, isOfManager := strings.CutPrefix(parent, p.userManager())
	isInsideUnit := strings.Contains(units, ".service") || strings.Contains(units, ".scope")
	switch {
	case isOfManager && name == loginLeaf && strings.HasPrefix(path.Base(parent), loginScopePrefix):
		return inLoginScope
	case !strings.HasSuffix(name, ".scope"):
		return elsewhere
	case parent == p.userSlice() && strings.HasPrefix(name, "session-"):
		return inSession
	case isOfManager && !isInsideUnit:
		return inTerminal
	default:
		return elsewhere
	}
}

// checkMayLeave returns why the process must stay, or would gain nothing.
func (p place) checkMayLeave() error {
	if p.kind() == elsewhere {
		return errors.New("this process is not in a login of its user")
	}
	if !slices.Contains(p.readWords(p.userManager(), "cgroup.controllers"), "memory") {
		return errors.New("the user has no systemd that may limit memory")
	}
	for cgroup := p.cgroup; cgroup != p.userManager() && cgroup != p.userSlice(); cgroup = path.Dir(cgroup) {
		for _, file := range []string{"memory.max", "memory.high", "cpu.max", "cpuset.cpus", "io.max"} {
			if words := p.readWords(cgroup, file); len(words) > 0 && words[0] != "max" {
				return fmt.Errorf("%s has a limit in %s, which this process must not escape", path.Base(cgroup), file)
			}
		}
	}
	return nil
}

// IsInFragileScope reports whether this process is in a scope that systemd stops when the kernel kills one of its processes for
// memory. From version 253 on, that is the default for a scope of the user's manager, unless it is delegated (OOMPolicy= in systemd.scope(5)).
// In a scope of that manager it blocks until the manager has answered.
func IsInFragileScope(ctx context.Context) bool {
	p := findPlace("/")
	if p.kind() != inTerminal {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, loginTimeout)
	defer cancel()
	m, err := dialManager(ctx, userSocket(p.root, strconv.Itoa(p.uid)))
	if err != nil {
		return false
	}
	defer m.close()
	var unit dbus.ObjectPath
	if m.call(ctx, &unit, "GetUnit", p.unitName()) != nil {
		return false
	}
	var policy string
	// An older manager lacks the property.
	err = m.callObject(ctx, &policy, unit, "org.freedesktop.DBus.Properties.Get", busName+".Scope", "OOMPolicy")
	return err == nil && policy != "continue"
}

// IsInLoginScope reports whether LeaveLogin has moved this process, or the one that has started it.
func IsInLoginScope() bool { return findPlace("/").kind() == inLoginScope }

// OutlastLogout is for a process that is to go on after its user has left. With KillUserProcesses=, logind ends all that is in a
// session, but spares the manager of a user who lingers. So it moves there if the user does, and otherwise stays.
func OutlastLogout(ctx context.Context) {
	if findPlace("/").kind() != inSession {
		return
	}
	// logind's own record of `loginctl enable-linger` (logind-user.c).
	if _, err := os.Stat(filepath.Join("/var/lib/systemd/linger", lookUpUserName())); err != nil {
		return
	}
	_, _ = LeaveLogin(ctx) // in the session it runs as well, until the logout
}

// lookUpUserName also knows users of LDAP, for whom logind has set the variable.
func lookUpUserName() string {
	if u, err := user.Current(); err == nil {
		return u.Username
	}
	return cmp.Or(os.Getenv("LOGNAME"), "-")
}

// LeaveLogin moves this process from its user's login or terminal into a delegated scope of that user's manager. It returns the
// scope's directory, which has no processes of its own, so that cgroups can be made in it. What this process starts later
// shares that scope, and so do its present descendants if it was in a terminal. The scope ends with its last process.
//
// It leaves no service, and no cgroup with a limit. A logout ends nothing that it would not have ended before: see unitHolder.
func LeaveLogin(ctx context.Context) (dir string, err error) {
	ctx, cancel := context.WithTimeout(ctx, loginTimeout)
	defer cancel()
	return leaveLogin(ctx, findPlace("/"))
}

func leaveLogin(ctx context.Context, from place) (dir string, err error) {
	if from.kind() == inLoginScope {
		return from.dir(path.Dir(from.cgroup)), nil
	}
	if err := from.checkMayLeave(); err != nil {
		return "", err
	}
	holder, err := holdUnit()
	if err != nil {
		return "", err
	}
	// Also after an error, since systemd may have made the scope all the same.
	defer func() { holder.holdFor(findLoginScope(from.root)) }()
	if err := startLoginScope(ctx, from); err != nil {
		return "", fmt.Errorf("ask the user's systemd for a scope: %w", err)
	}
	dir = findLoginScope(from.root)
	if dir == "" {
		return "", errors.New("the user's systemd has not moved this process to its scope")
	}
	return dir, gatherInLeaf(dir, from.dir(from.cgroup), holder.pid)
}

// findLoginScope returns the directory of the scope of LeaveLogin that this process is in; empty: it is in none.
func findLoginScope(root string) string {
	p := findPlace(root)
	scope := strings.TrimSuffix(p.cgroup, "/"+loginLeaf)
	if !strings.HasPrefix(path.Base(scope), loginScopePrefix) {
		return ""
	}
	return p.dir(scope)
}

func startLoginScope(ctx context.Context, from place) error {
	m, err := dialManager(ctx, userSocket(from.root, strconv.Itoa(from.uid)))
	if err != nil {
		return err
	}
	defer m.close()
	// With the time, since a scope can outlast this process until its id is used again.
	name := fmt.Sprintf("%s%d-%d.scope", loginScopePrefix, os.Getpid(), time.Now().Unix())
	var properties []property
	if from.kind() == inTerminal { // whoever stops that unit still stops this process
		properties = append(properties, newProperty("PartOf", []string{from.unitName()}))
	}
	return m.startOwnScope(ctx, name, "Volley and its tasks", properties...)
}

// gatherInLeaf moves all processes of the scope into its leaf, and the descendants of this one from the cgroup that it has
// left, where the holder stays. It then gives the memory controller to the scope's children.
func gatherInLeaf(scope, left string, holderPID int) error {
	stays := func(pid string) bool { return pid == strconv.Itoa(holderPID) || isForeign(pid) }
	leaf := filepath.Join(scope, loginLeaf)
	if err := os.MkdirAll(leaf, 0o755); err != nil { //nolint:gosec // as the kernel's other cgroups
		return err
	}
	const tries = 10 // they may fork meanwhile
	for range tries {
		// A process may have ended, and one in a session cannot be moved by its user.
		moved := 0
		for _, pid := range slices.Concat(listProcesses(scope), slices.DeleteFunc(listProcesses(left), stays)) {
			if os.WriteFile(filepath.Join(leaf, "cgroup.procs"), []byte(pid), 0o600) == nil {
				moved++
			}
		}
		if moved == 0 {
			break
		}
	}
	return os.WriteFile(filepath.Join(scope, "cgroup.subtree_control"), []byte("+memory"), 0o600)
}

func listProcesses(dir string) []string {
	text, _ := os.ReadFile(filepath.Join(dir, "cgroup.procs")) // empty if the cgroup is gone
	return strings.Fields(string(text))
}

// isForeign reports whether a process does not descend from this one.
func isForeign(pid string) bool {
	for own := strconv.Itoa(os.Getpid()); pid != own; {
		status, _ := os.ReadFile("/proc/" + pid + "/status") // empty for 0, the parent of the first process
		_, rest, hasParent := strings.Cut(string(status), "\nPPid:\t")
		if !hasParent {
			return true
		}
		pid, _, _ = strings.Cut(rest, "\n")
	}
	return false
}
