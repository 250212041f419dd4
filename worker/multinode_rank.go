// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/volley-batch/volley/worker/multinode"
	"github.com/volley-batch/volley/worker/supervisor"
)

// multiNodesDir has the starts of multi-node jobs whose ranks may be adopted.
const multiNodesDir = "gangs"

// prepareRank prepares a rank of a multi-node job, and blocks until all ranks start.
func (s *processSlot) prepareRank(c *execution) error {
	t := c.task
	if t.supervised {
		// Its supervisor, thread and sandbox, which would take longer than all else.
		if err := s.supervised.connect(); err != nil && !errors.Is(err, supervisor.ErrLeaving) {
			s.p.log.Warn("the supervisor was not reached ahead of a start", "job", t.JobID, "rank", c.index, "error", err)
		}
	}
	if err := t.awaitStart(); err != nil {
		return err
	}
	g := t.multiNode
	if t.supervised {
		g.saveOnce.Do(func() {
			if err := s.p.multiNodeJobs.Save(t.Job, t.Lease, &g.Layout, g.start); err != nil {
				s.p.log.Warn("start of a multi-node job not kept; after a restart of the worker its ranks can start nothing on other nodes", "job", t.JobID, "error", err)
			}
		})
	}
	if err := s.rankOf(c).WriteHostsFile(); err != nil {
		return fmt.Errorf("file of hosts: %w", err)
	}
	return nil
}

// rankOf describes the rank of an execution that has started.
func (s *processSlot) rankOf(c *execution) *multinode.Rank {
	t := c.task
	r := &multinode.Rank{Layout: &t.multiNode.Layout, Start: t.multiNode.start, Index: c.index, Job: t.Job, JobID: t.JobID, Spec: t.Spec, HostsFile: hostsPath(c)}
	if s.p.shellDir != "" {
		r.RemoteShell = remoteShellAgent
	}
	return r
}

// addRemoteShellToPath puts the program that other nodes are reached by into the PATH. Called
// when that is what the job wants it to be.
func (s *processSlot) addRemoteShellToPath() {
	if s.p.shellDir == "" {
		return
	}
	path := defaultPath
	for _, item := range s.env.Env() {
		if v, ok := strings.CutPrefix(item, "PATH="); ok {
			path = v
		}
	}
	s.env.Add("PATH=" + s.p.shellDir + ":" + path)
}

// hostsPath is where the file of hosts of a rank is.
func hostsPath(c *execution) string {
	if c.ownDir {
		return filepath.Join(c.dir, ".volley-hosts")
	}
	return filepath.Join(c.dir, fmt.Sprintf(".volley-hosts-%s-%d.%d", c.task.JobID, c.index, c.task.Lease))
}

// dropHosts removes the file of hosts, before it is looked what a rank has left.
func (s *processSlot) dropHosts(c *execution) {
	if c.task.multiNode != nil && c.dir != "" {
		_ = os.Remove(hostsPath(c)) // the rank may have done it
	}
}

// endMultiNode removes what was kept of a multi-node job. It does not block.
func (p *processes) endMultiNode(lease uint64) {
	if p.sup == nil {
		return
	}
	p.wg.Go(func() {
		if err := p.multiNodeJobs.RemoveLeases(func(l uint64) bool { return l == lease }); err != nil {
			p.log.Warn("start of a multi-node job not removed", "lease", lease, "error", err)
		}
	})
}

// adoptMultiNode makes l the lease of the multi-node job that an earlier agent has started.
// Without what that has kept it is one whose tasks run for themselves.
func (a *Agent) adoptMultiNode(l *lease) {
	if l.multiNode != nil || l.job.spec.GetMultiNode() == nil {
		return
	}
	grant, start, err := a.procs.multiNodeJobs.Load(l.ID())
	if err != nil {
		a.log.Warn("start of a multi-node job cannot be read; its ranks can start nothing on other nodes", "job", l.job.id, "lease", l.ID(), "error", err)
		return
	}
	g := newMultiNode(l, grant)
	g.start, g.started = start, true
	if g.HasNode(g.MainNode) {
		g.port = g.start.GetMasterPort()
	}
	close(g.open)
	g.saveOnce.Do(func() {}) // it is there
	a.setMultiNode(l, g)
}
