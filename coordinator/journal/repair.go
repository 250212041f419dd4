// SPDX-License-Identifier: Apache-2.0

package journal

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"

	"github.com/volley-batch/volley/internal/atomicfile"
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
	if err := d.finish(node); err != nil {
		return aside, fmt.Errorf("repair journal: %w", err)
	}
	// Create an empty log file: a missing one beside FORMAT counts as data loss.
	s, err := openStore(dir, func(error) {})
	if err != nil {
		return aside, fmt.Errorf("repair journal: %w", err)
	}
	return aside, s.Close()
}

// setAside moves the directory's contents into a new subdirectory. FORMAT and
// then the snapshots are moved last, so that an interrupted move is refused at
// open and can be repeated.
func (d *directory) setAside() (string, error) {
	aside := filepath.Join(d.path, "damaged-"+time.Now().UTC().Format("20060102-150405"))
	for n := 2; ; n++ {
		err := os.Mkdir(aside, 0o700)
		if err == nil {
			break
		}
		if !errors.Is(err, fs.ErrExist) {
			return "", err
		}
		aside = fmt.Sprintf("%s-%d", aside, n)
	}
	for _, name := range []string{logFile, logFile + ".unfinished", formatFile, "snapshots"} {
		err := os.Rename(filepath.Join(d.path, name), filepath.Join(aside, name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return aside, err
		}
	}
	return aside, atomicfile.SyncPath(d.path)
}

// observe ends the wait for admission if a received configuration has this node
// as a non-voter. The leader removes a node that lost its log before adding it
// again, so a configuration that has it as a voter predates the loss. The
// configuration need not be committed: it could only roll back to one without
// this node. Nor may the node wait for the commit: the leader might promote it
// and fail, leaving too few voters for an election.
func (j *Raft) checkAdmission(c raft.Configuration) {
	if !j.wire.mute.Load() {
		return
	}
	for _, s := range c.Servers {
		if string(s.ID) == j.cfg.NodeID && s.Suffrage == raft.Nonvoter {
			j.wire.mute.Store(false)
			j.cfg.Logger.Info("journal: admitted to the cluster", "node", j.cfg.NodeID)
		}
	}
}

// persist makes the admission durable, once the log or a snapshot holds it.
func (j *Raft) noteAdmission() error {
	if !j.dir.joining || j.wire.mute.Load() {
		return nil
	}
	if err := j.dir.clearJoiningMark(j.cfg.NodeID); err != nil {
		j.fail(fmt.Errorf("note the admission: %w", err))
		return err
	}
	return nil
}

// inspectAppended checks appended entries for the admission, before they are
// acknowledged.
func (j *Raft) inspectAppended(logs []*raft.Log) error {
	for _, l := range logs {
		if l.Type == raft.LogConfiguration {
			j.checkAdmission(raft.DecodeConfiguration(l.Data))
		}
	}
	return j.noteAdmission()
}
