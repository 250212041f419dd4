// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"context"
	"log/slog"
	"sync"

	"github.com/volley-batch/volley/internal/sys/systemd"
)

// loginScope gets cgroups from the user's systemd for a runner that was started from a login, and has none of its own. That
// takes some tens of milliseconds, so it waits until a task needs them. The methods of nil do nothing.
type loginScope struct {
	id  string
	log *slog.Logger

	askTerminal, open sync.Once
	leaving           sync.WaitGroup
	// These are set under open.
	groups cgroups // nil: there are none
	err    error   // why not
}

// cgroups returns nil if there are none. The first call blocks until systemd has answered.
func (l *loginScope) cgroups() cgroups {
	if l == nil {
		return nil
	}
	l.open.Do(func() {
		// On another thread, since that of a slot may be in its sandbox.
		var opening sync.WaitGroup
		opening.Go(func() { l.groups, l.err = findLoginCgroups(l.id) })
		opening.Wait()
		if l.err != nil {
			l.log.Debug("memory limits are enforced by samples", "reason", l.err)
		}
	})
	return l.groups
}

// leaveTerminal moves this process and its tasks out of a terminal's scope, which systemd would stop when the kernel kills
// one of them for memory. It does not block.
func (l *loginScope) leaveTerminal() {
	if l == nil {
		return
	}
	l.askTerminal.Do(func() {
		l.leaving.Go(func() {
			if systemd.IsInFragileScope(context.Background()) {
				l.cgroups()
			}
		})
	})
}

// close is called when no task runs. The scope ends with its last process.
func (l *loginScope) close() error {
	if l == nil {
		return nil
	}
	l.leaving.Wait()
	if l.groups == nil {
		return nil
	}
	return l.groups.close()
}
