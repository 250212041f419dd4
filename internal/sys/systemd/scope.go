// SPDX-License-Identifier: Apache-2.0

package systemd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
)

// ErrNoScopeNeeded is the error of LeaveService for a process that can stay where it is.
var ErrNoScopeNeeded = errors.New("no scope is needed")

// Scope is the scope unit to which this process has moved. Safe for concurrent use.
type Scope struct {
	// Name is that of the unit.
	Name    string
	service service

	mu     sync.Mutex
	limits limits // as last copied
}

// LeaveService moves this process out of the service whose main process has started it, into a new
// scope unit NAME-PID.scope with the slice and the limits of the service, and with delegated
// cgroups. What is left in earlier scopes of that name is killed. The scope ends with its last process.
//
// This is for a process that outlives the main one and makes cgroups. Below the service they would
// keep it from starting again, with status 219/CGROUP: systemd puts the next main process into
// the service's own cgroup, which takes none while it has controllers enabled for children (Linux,
// cgroup-v2.rst, "No Internal Process Constraint"; systemd issue 24064 and PR 41304).
//
// The error is ErrNoScopeNeeded without systemd or cgroup v2, if the parent is not the main process
// of a service, or if systemd kills the others with it. Any other error means that a scope may be
// needed and was not made: the manager of the machine admits only root, for example.
func LeaveService(ctx context.Context, name string) (*Scope, error) {
	s, ok := findService("/")
	if !ok {
		return nil, ErrNoScopeNeeded
	}
	return startScope(ctx, s, name)
}

func startScope(ctx context.Context, s service, name string) (*Scope, error) {
	scope := &Scope{Name: fmt.Sprintf("%s-%d.scope", name, os.Getpid()), service: s}
	if err := scope.start(ctx, name); err != nil {
		return nil, fmt.Errorf("systemd: leave %s: %w", s.name, err)
	}
	return scope, nil
}

func (s *Scope) start(ctx context.Context, name string) error {
	m, err := dialManager(ctx, s.service.socket)
	if err != nil {
		return err
	}
	defer m.close()
	settings, err := m.serviceSettings(ctx, s.service.name)
	if err != nil {
		return err
	}
	killMode := settings["KillMode"].Value()
	if settings["MainPID"].Value() != uint32(os.Getppid()) || killMode != "process" && killMode != "none" {
		return ErrNoScopeNeeded
	}
	if s.limits, err = readLimits(settings); err != nil {
		return err
	}
	if err := killEarlierScopes(ctx, m, name); err != nil {
		return err
	}
	return m.startOwnScope(ctx, s.Name, "Tasks of "+s.service.name, append([]property{
		{"Slice", settings["Slice"]},
		// Units stop in the reverse order: at a shutdown the service has its time to end the
		// processes here, and the scope has nothing to wait for after that.
		newProperty("Before", []string{s.service.name}),
		newProperty("KillSignal", int32(syscall.SIGKILL)),
	}, s.limits.changesFrom(nil)...)...)
}

// killEarlierScopes kills the processes of all units NAME-NUMBER.scope.
func killEarlierScopes(ctx context.Context, m *manager, name string) error {
	units, err := m.listUnits(ctx, name+"-*.scope")
	for _, unit := range units {
		if _, err := strconv.ParseUint(strings.TrimSuffix(strings.TrimPrefix(unit, name+"-"), ".scope"), 10, 32); err == nil {
			// Fails if the scope has just ended.
			_ = m.call(ctx, nil, "KillUnit", unit, "all", int32(syscall.SIGKILL))
		}
	}
	return err
}

// CopyLimits applies to the scope what has changed in the limits of the service since they were
// last copied.
func (s *Scope) CopyLimits(ctx context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.copyLimits(ctx); err != nil {
		return fmt.Errorf("systemd: copy the limits of %s to %s: %w", s.service.name, s.Name, err)
	}
	return nil
}

func (s *Scope) copyLimits(ctx context.Context) error {
	m, err := dialManager(ctx, s.service.socket)
	if err != nil {
		return err
	}
	defer m.close()
	settings, err := m.serviceSettings(ctx, s.service.name)
	if err != nil {
		return err
	}
	now, err := readLimits(settings)
	if err != nil {
		return err
	}
	if changes := now.changesFrom(s.limits); len(changes) > 0 {
		const untilReboot = true
		if err := m.call(ctx, nil, "SetUnitProperties", s.Name, untilReboot, changes); err != nil {
			return err
		}
	}
	s.limits = now
	return nil
}

// service is a service unit, and the socket of its manager.
type service struct{ name, socket string }

// findService returns the service in which this process runs, if systemd runs and uses cgroup v2
// with the memory controller. root is that of the file system.
func findService(root string) (service, bool) {
	// A file that cannot be read counts as empty.
	controllers, _ := os.ReadFile(filepath.Join(root, "sys/fs/cgroup/cgroup.controllers"))
	if !slices.Contains(strings.Fields(string(controllers)), "memory") {
		return service{}, false
	}
	s := service{socket: filepath.Join(root, "run/systemd/private")}
	for part := range strings.SplitSeq(readOwnCgroup(root), "/") {
		if !strings.HasSuffix(part, ".service") && !strings.HasSuffix(part, ".scope") {
			continue
		}
		// Units below user@UID.service belong to that user's manager.
		if uid, ok := strings.CutPrefix(strings.TrimSuffix(s.name, ".service"), "user@"); ok {
			s.socket = userSocket(root, uid)
		}
		// systemd puts "_" before a name that could be a file of the kernel, such as cpu.service.
		s.name = strings.TrimPrefix(part, "_")
	}
	_, err := os.Stat(s.socket)
	return s, err == nil && strings.HasSuffix(s.name, ".service")
}

// readOwnCgroup returns the path of this process in cgroup v2; empty: it has none.
func readOwnCgroup(root string) string {
	cgroups, _ := os.ReadFile(filepath.Join(root, "proc/self/cgroup"))
	_, path, _ := strings.Cut("\n"+string(cgroups), "\n0::")
	path, _, _ = strings.Cut(path, "\n")
	return path
}

func userSocket(root, uid string) string {
	return filepath.Join(root, "run/user", uid, "systemd/private")
}
