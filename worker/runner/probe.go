// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"errors"
	"log/slog"
)

// Probe is how a worker that is started like this process limits its tasks.
type Probe struct {
	// Cgroups is "cgroup2" or "cgroup1"; empty: memory is sampled.
	Cgroups string
	// InLoginScope: the cgroups come from the user's systemd, and limit only memory.
	InLoginScope bool
	// NoCgroups is why it has none of its own, and NoLoginScope why it gets none from there.
	NoCgroups, NoLoginScope error
}

// ProbeLimits finds that out as a runner does, so this process may move to another cgroup. It makes the cgroup of a task, and removes it.
func ProbeLimits() (p Probe) {
	id := unnamedID()
	groups, err := findCgroups(id, nil, slog.New(slog.DiscardHandler))
	p.NoCgroups = tryCgroups(groups, err)
	if p.NoCgroups == nil {
		return Probe{Cgroups: groups.kind()}
	}
	groups, err = findLoginCgroups(id)
	p.NoLoginScope = tryCgroups(groups, err)
	if p.NoLoginScope == nil {
		p.Cgroups = groups.kind()
		p.InLoginScope = true
	}
	return p
}

// tryCgroups takes the results of a search, and closes them.
func tryCgroups(groups cgroups, err error) error {
	if err != nil {
		return err
	}
	g, err := groups.create(Limits{MemoryBytes: 1 << 30})
	if err == nil {
		g.remove()
	}
	return errors.Join(err, groups.close())
}
