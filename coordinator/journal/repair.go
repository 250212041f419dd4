// SPDX-License-Identifier: Apache-2.0

package journal

import (
	"fmt"
	"os"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// Repair replaces a node's damaged journal with an empty one, which its cluster
// then fills. The damaged files are kept in the directory that it returns. The
// cluster must have a majority without this node; a single node would lose
// everything and needs Restore instead.
//
// After OpenRaft the node's Admission is Joining, and it asks the leader to
// Join it as empty. Until then it stays out of elections: it may have
// acknowledged records that it no longer has, and its vote could elect a leader
// that lacks them.
func Repair(dir, node string) (aside string, err error) {
	d := &directory{path: dir}
	if _, err := os.Stat(dir); err != nil {
		return "", fmt.Errorf("repair journal: %w", err)
	}
	if err := d.acquire(); err != nil {
		return "", fmt.Errorf("repair journal: %w", err)
	}
	defer func() {
		if uerr := d.release(); err == nil {
			err = uerr
		}
	}()
	if aside, err = d.setAside(); err != nil {
		return aside, fmt.Errorf("repair journal: %w", err)
	}
	d.fresh, d.joining = true, true
	if err := d.markComplete(node); err != nil {
		return aside, fmt.Errorf("repair journal: %w", err)
	}
	// Create an empty log file: a missing one beside FORMAT counts as data loss.
	s, err := openStore(dir, func(error) {})
	if err != nil {
		return aside, fmt.Errorf("repair journal: %w", err)
	}
	return aside, s.Close()
}

// admission ends the wait of a joining node: at once in the transport, and in the
// directory when the configuration that admits the node is stored.
type admission struct {
	cfg     *RaftConfig
	dir     *directory
	joining *atomic.Bool // the transport's
	fail    func(error)
}

// observe ends the wait for admission if a received configuration has this node
// as a non-voter. The leader removes a node that lost its log before adding it
// again, so a configuration that has it as a voter predates the loss. The
// configuration need not be committed: it could only roll back to one without
// this node. Nor may the node wait for the commit: the leader might promote it
// and fail, leaving too few voters for an election.
func (a *admission) observe(c raft.Configuration) {
	if !a.joining.Load() {
		return
	}
	for _, s := range c.Servers {
		if string(s.ID) == a.cfg.NodeID && s.Suffrage == raft.Nonvoter {
			a.joining.Store(false)
			a.cfg.Logger.Info("journal: admitted to the cluster", "node", a.cfg.NodeID)
		}
	}
}

// persist makes the admission durable, once the log or a snapshot holds it.
func (a *admission) persist() error {
	if !a.dir.joining || a.joining.Load() {
		return nil
	}
	if err := a.dir.clearJoiningMark(a.cfg.NodeID); err != nil {
		a.fail(fmt.Errorf("record the admission: %w", err))
		return err
	}
	return nil
}

// inspectAppended checks appended entries for the admission, before they are
// acknowledged.
func (a *admission) inspectAppended(logs []*raft.Log) error {
	for _, l := range logs {
		if l.Type == raft.LogConfiguration {
			a.observe(raft.DecodeConfiguration(l.Data))
		}
	}
	return a.persist()
}
