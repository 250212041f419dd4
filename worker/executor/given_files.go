// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"path/filepath"

	"github.com/volley-batch/volley/worker/runner"
	"github.com/volley-batch/volley/worker/uvproject"
)

// filesGivenToJob returns what all tasks of a job use among the worker's files, beside their own directories.
// A sandbox hides whatever is listed neither here nor in describeOwner.
func filesGivenToJob(prep *Prepared) []string {
	paths := append(prep.project.LinkedContent(), prep.environment.CacheEntries()...)
	for _, entry := range prep.bundles {
		paths = append(paths, entry.Path)
	}
	if prep.FetchesObjects() {
		paths = append(paths, prep.data.objects.Dir())
	}
	return paths
}

// describeOwner returns the runner.Owner of a process whose variables are set. It appends its files to given.
func describeOwner(s *Slot, c *execution, given []string) runner.Owner {
	if !s.p.cfg.tasksHaveOtherUser() {
		return runner.Owner{}
	}
	j := c.task.job
	given = append(given, s.prep.given...)
	given = append(given, c.project.LinkedContent()...)
	if s.sock != nil {
		given = append(given, s.sock.Path)
	}
	if log := s.reads.observer.LogPath(); log != "" {
		given = append(given, log)
	}
	if !c.ownDir && s.prep.script.File() != nil { // see script.Script.CopyTo
		given = append(given, s.prep.script.Path())
	}
	if j.proxy != nil {
		given = append(given, j.proxy.Folder())
	}
	if c.uvDir != "" {
		given = append(given, uvproject.CopyOf(s.p.work, filepath.Join(s.p.work, j.ID), c.uvDir))
	}
	return runner.Owner{Name: s.prep.owner.name, Account: s.prep.owner.account, Dir: c.attemptDir, Given: given}
}
