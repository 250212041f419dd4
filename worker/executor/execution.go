// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/volley-batch/volley/internal/sys/filerights"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
	"github.com/volley-batch/volley/worker/internal/metricfiles"
	"github.com/volley-batch/volley/worker/output"
	"github.com/volley-batch/volley/worker/records"
	"github.com/volley-batch/volley/worker/saver"
	"github.com/volley-batch/volley/worker/script"
	"github.com/volley-batch/volley/worker/selfreport"
	"github.com/volley-batch/volley/worker/stage"
	"github.com/volley-batch/volley/worker/taskfile"
	"github.com/volley-batch/volley/worker/workdir"
)

// execution is one run of a process: for a whole task, or for a part of its records.
type execution struct {
	task          *Task
	index, count  uint64
	records       sharding.Run   // of a map: the first, and how many
	runs          []sharding.Run // the records of a map
	parameters    sharding.Point
	dir           string            // where the process starts
	attemptDir    string            // with ownDir: dir, or the one above it that has the whole project
	ownDir        bool              // dir was created for this task
	recordsPath   string            // file with its records; empty: none
	stragglers    bool              // processes that can use dir may have outlived the first
	staleResults  selfreport.Stamp  // of a results.json that existed before the start
	foundOutputs  bool              // it began with outputs from its checkpoint; set when it has ended
	socket        string            // path of the task's socket; empty: none
	unsetVariable *volleyv1.Finding // warning about a parameter that no variable can hold; nil: none
	hasShellFile  bool              // its shell may read the `run` text from sharedScript
	hasPartsDir   bool              // see partsDir
	needsPID      bool              // the agent needs the pid, which costs a message under a supervisor

	rights *filerights.Rights // for the files in dir: see ownerFinder.rightsInDirOf
	uvDir  string             // see uvproject.Copies.ProjectDir; empty: none

	batchToken string // see batchstep.Task.Token; empty: it has no batch script, or was adopted

	proxyState []byte // see taskproxy.Job.Connect; nil: its job has no `proxy`

	disk         *diskUse            // nil: it has not started, or is a warm program
	metricFiles  *metricfiles.Reader // nil: they are not read
	workdirVisit *workdirVisit       // nil: it has its own directory, or was adopted

	written writtenFiles
	placed  stage.PlacedFiles

	// homeDir is where attemptDir belongs, while that is a stable path; else empty.
	homeDir    string
	resumeArgs []string // to add to its command

	// Of a rank with a nodeDir. A guest has the owner's attemptDir and homeDir, without ownDir.
	ownersSaver    *saver.Saver  // of a guest; nil: there is none
	worstRank      saver.RankEnd // of the owner
	hasFailedGuest bool          // of the owner: the files are no result

	// ownInputs are the files that this task alone gets from other jobs, and project has them beside those of its job.
	ownInputs []*volleyv1.Input
	project   *stage.Project

	// Of a map with Map.data, whose processes all have the index and count of their task.
	mapTask      *mapTask
	indexOffset  uint64 // of its first record in a fused task, added to the index that the process is told
	resultsPath  string // file for its rows
	rowsRecorded bool   // nothing in that file is lost if it is removed
	hasPermit    bool   // an earlier process of the task has waited for it
}

func (c *execution) outputRef() output.Ref {
	return output.Ref{Job: c.task.Job, Index: c.index, Attempt: c.task.Attempt}
}

// noteMove updates the paths after attemptDir was renamed.
func (c *execution) noteMove(to string) {
	from := c.attemptDir
	for _, path := range []*string{&c.dir, &c.attemptDir, &c.recordsPath, &c.resultsPath} {
		if rest, ok := strings.CutPrefix(*path, from); ok {
			*path = to + rest
		}
	}
}

// followToStablePath gives an adopted execution the paths at which its process runs.
func (c *execution) followToStablePath() {
	stable := workdir.StablePathOf(c.attemptDir)
	if stable != "" {
		c.homeDir = c.attemptDir
		c.noteMove(stable)
	}
}

// pathAtHome returns a path in its directory as one that stays its own after its end.
func (c *execution) pathAtHome(path string) string {
	if c.homeDir == "" || path == "" {
		return path
	}
	return c.homeDir + strings.TrimPrefix(path, c.attemptDir)
}

// resultsPathFor returns the path of the file for its rows, once dir is set.
func (c *execution) resultsPathFor() string {
	if c.ownDir {
		return c.dir + "/" + records.FileName
	}
	return filepath.Join(c.dir, fmt.Sprintf(".volley-results-%s-%d.%d.jsonl", c.task.JobID, c.index, c.task.Lease))
}

// sharesResultsJSON reports whether other tasks of the job may write a results.json in t's directory at the same time.
func sharesResultsJSON(t *Task) bool {
	if isGuestRank(t) {
		return true
	}
	return t.Spec.GetWorkdir() != "" && t.Size > 1 && t.Spec.GetConcurrency() != 1
}

// resultsJSONName returns the name of its own results.json in dir.
func (c *execution) resultsJSONName() string {
	if !sharesResultsJSON(c.task) {
		return selfreport.FileName
	}
	return fmt.Sprintf(".volley-results-%s-%d.%d.json", c.task.JobID, c.index, c.task.Lease)
}

// sharedScript is the path of the task's own copy of the `run` text: in a directory that tasks share, or for a shell.
func (c *execution) sharedScript() string {
	return filepath.Join(c.dir, fmt.Sprintf("%s-%s-%d.%d", script.FileName, c.task.JobID, c.index, c.task.Lease))
}

// removeFile removes a file in dir, unless the task has done so.
func (c *execution) removeFile(path string) {
	_ = c.rights.Do(func() error { return taskfile.Remove(path) })
}

// stampOfResults returns that of the results.json in dir.
func (c *execution) stampOfResults() (stamp selfreport.Stamp) {
	c.rights.Try(func() { stamp = selfreport.StampIn(c.dir) })
	return stamp
}

// removeShellFile must be called before checking which files the task has left.
func (c *execution) removeShellFile() {
	if c.hasShellFile {
		c.removeFile(c.sharedScript())
		c.hasShellFile = false
	}
}

// partsDir is the folder in which it writes parts of the job's table. No task can replace the directory above it.
func (c *execution) partsDir() string {
	if c.ownDir {
		return c.attemptDir + "/.volley-parts"
	}
	return filepath.Join(c.dir, fmt.Sprintf(".volley-parts-%s-%d.%d", c.task.JobID, c.index, c.task.Lease))
}

// removePartsDir must be called before checking which files the task has left.
func (c *execution) removePartsDir() {
	if c.hasPartsDir {
		_ = c.rights.Do(func() error { return os.RemoveAll(c.partsDir()) }) // what stays goes with the job
		c.hasPartsDir = false
	}
}

// hostsPath is the path of a rank's hosts file.
func (c *execution) hostsPath() string {
	if c.ownDir {
		return filepath.Join(c.dir, ".volley-hosts")
	}
	return filepath.Join(c.dir, fmt.Sprintf(".volley-hosts-%s-%d.%d", c.task.JobID, c.index, c.task.Lease))
}

// removeHostsFile must be called before checking which files a rank has left.
func (c *execution) removeHostsFile() {
	if c.task.MultiNode != nil && c.dir != "" {
		c.removeFile(c.hostsPath())
	}
}
