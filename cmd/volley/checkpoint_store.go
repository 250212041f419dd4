// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/folder"
	checkpointv1 "github.com/volley-batch/volley/proto/volley/checkpoint/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/checkpoint"
	"github.com/volley-batch/volley/worker/saver"
)

// storedTask names a task that has run, and so may have checkpoints under its name.
type storedTask struct {
	job string
	// index is its position.
	index uint64
}

// taskHistory is where the checkpoints of a task are.
type taskHistory struct {
	storedTask
	// last is the number of the checkpoint with which a reused result ended; 0: not reused, or not known.
	last uint64
}

// historyOf returns the history of a task of a job. That of a reused result is with the task that ran it.
func historyOf(job string, c *volleyv1.Child) taskHistory {
	var h taskHistory
	h.job, h.index = client.StoredAs(job, c)
	if c == nil || c.ReusedIndex == nil {
		return h
	}
	if n := len(c.GetAttempts()); n > 0 && c.GetAttempts()[n-1].GetAttempt() == c.GetSaved().GetAttempt() {
		h.last = c.GetSaved().GetNumber()
	}
	return h
}

// clusterCheckpoints are the checkpoints of a cluster.
type clusterCheckpoints struct {
	*checkpoint.Repo
	cluster string
	// listed has the answers of tasksOf, by job id.
	listed map[string][]storedTask
}

func openCheckpoints(ctx context.Context, a *app, c *client.Client, where folder.Location, store string) (*clusterCheckpoints, error) {
	info, err := c.ServerInfo(ctx)
	if err != nil {
		return nil, err
	}
	objects, err := openSessionStore(ctx, a, where, store)
	if err != nil {
		return nil, err
	}
	return newClusterCheckpoints(checkpoint.NewRepo(objects), info.GetClusterId()), nil
}

func newClusterCheckpoints(repo *checkpoint.Repo, cluster string) *clusterCheckpoints {
	return &clusterCheckpoints{Repo: repo, cluster: cluster, listed: map[string][]storedTask{}}
}

func (c *clusterCheckpoints) historyName(task storedTask) string {
	return saver.HistoryName(c.cluster, task.job, task.index)
}

// tasksOf lists the tasks of a job that have a history, or with an empty id those of all jobs. It asks the
// store once for each id.
func (c *clusterCheckpoints) tasksOf(ctx context.Context, job string) ([]storedTask, error) {
	if tasks, known := c.listed[job]; known {
		return tasks, nil
	}
	prefix := c.cluster + "/"
	if job != "" {
		prefix += job + "/"
	}
	var tasks []storedTask
	for name, err := range c.Histories(ctx, prefix) {
		if err != nil {
			return nil, err
		}
		id, text, _ := strings.Cut(strings.TrimPrefix(name, c.cluster+"/"), "/")
		_, idErr := strconv.ParseUint(id, 10, 64)
		if index, err := strconv.ParseUint(text, 10, 64); err == nil && idErr == nil {
			tasks = append(tasks, storedTask{id, index})
		}
	}
	c.listed[job] = tasks
	return tasks, nil
}

// historiesOf returns the histories that the store has for the tasks of a job, by index.
func (c *clusterCheckpoints) historiesOf(ctx context.Context, s *session, job *volleyv1.Job) (map[uint64]taskHistory, error) {
	own, err := c.tasksOf(ctx, job.GetId())
	if err != nil {
		return nil, err
	}
	histories := map[uint64]taskHistory{}
	for _, task := range own {
		histories[refAt(job, task.index).Index] = taskHistory{storedTask: task}
	}
	if job.GetCounts().GetSkipped() == 0 {
		return histories, nil
	}
	stored, seen := map[storedTask]bool{}, map[string]bool{}
	for child, err := range s.Children(ctx, &volleyv1.ListChildrenRequest{JobId: job.GetId()}) {
		if err != nil {
			return nil, err
		}
		h := historyOf(job.GetId(), child)
		if !seen[h.job] {
			seen[h.job] = true
			tasks, err := c.tasksOf(ctx, h.job)
			if err != nil {
				return nil, err
			}
			for _, task := range tasks {
				stored[task] = true
			}
		}
		if stored[h.storedTask] {
			histories[child.GetIndex()] = h
		}
	}
	return histories, nil
}

// commitsOf returns the checkpoints of a task, oldest first. Of a reused result it leaves out those that a
// rerun of the other job has added.
func (c *clusterCheckpoints) commitsOf(ctx context.Context, h taskHistory) ([]*checkpointv1.Commit, error) {
	commits, err := c.Commits(ctx, c.historyName(h.storedTask))
	if err != nil || h.last == 0 {
		return commits, err
	}
	// The store may have a later checkpoint of the same attempt than the coordinator has heard of.
	last := slices.IndexFunc(commits, func(c *checkpointv1.Commit) bool { return c.GetNumber() == h.last })
	var lease uint64
	if last >= 0 {
		lease = commits[last].GetLease()
	}
	return slices.DeleteFunc(commits, func(c *checkpointv1.Commit) bool { return c.GetNumber() > h.last && c.GetLease() != lease }), nil
}

// countCommits returns how many checkpoints a task has, and how many of them are pinned.
func (c *clusterCheckpoints) countCommits(ctx context.Context, task storedTask) (all, pinned int, err error) {
	commits, err := c.Commits(ctx, c.historyName(task))
	for _, commit := range commits {
		if commit.GetPinned() {
			pinned++
		}
	}
	return len(commits), pinned, err
}
