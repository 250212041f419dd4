// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"cmp"
	"context"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/job/silence"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/internal/progressclock"
	"github.com/volley-batch/volley/worker/internal/pystack"
	"github.com/volley-batch/volley/worker/output"
	"github.com/volley-batch/volley/worker/proctree"
)

// stacksPatience is how long the stacks of a task may take. A driver that hangs can keep a process's memory locked.
const stacksPatience = 4 * time.Second

// HangWatcher keeps the clocks of progress of a worker's tasks, and reads their stacks.
type HangWatcher struct {
	// ListProcesses takes the agent's lock. The agent sets it before it connects.
	ListProcesses func() []WatchedProcess

	p      *Processes
	clocks progressclock.Watcher
}

// Run advances the clocks until ctx ends. It calls wake when TakeNews has something.
func (h *HangWatcher) Run(ctx context.Context, wake func()) {
	h.clocks.Run(ctx, func() (tasks []progressclock.Task) {
		for _, w := range h.ListProcesses() {
			tasks = append(tasks, w.readProgress(h.p.Output))
		}
		return tasks
	}, wake)
}

// TakeNews returns ConnectRequest.silences, or nil. It does not block.
func (h *HangWatcher) TakeNews() *volleyv1.TaskSilences { return h.clocks.TakeNews() }

// answerStacks returns the data for LogRequest.stacks. Attempts without a clock are left out, which keeps the coordinator
// from ending them. So a rank that awaits its guests is answered for, although it has no process.
func (h *HangWatcher) answerStacks(ctx context.Context, r *volleyv1.LogRequest) ([]byte, error) {
	asked := map[output.Ref]bool{}
	for pairs := r.GetStacks().GetAttempts(); len(pairs) >= 2; pairs = pairs[2:] {
		asked[output.Ref{Job: r.GetJob(), Index: pairs[0], Attempt: uint32(pairs[1])}] = true
	}
	watched := slices.DeleteFunc(h.ListProcesses(), func(w WatchedProcess) bool { return !asked[w.ref] })
	tasks := h.readAllStacks(ctx, watched)
	for i, task := range tasks {
		w := &watched[i]
		task.Index = w.ref.Index
		task.Attempt = w.ref.Attempt
		task.TakenAt = time.Now().UnixMilli()
		task.SilentMs = h.clocks.SilenceOf(w.readProgress(h.p.Output)).Milliseconds()
		if r.GetStacks().GetKeep() {
			h.keepStacks(w.ref, task)
		}
	}
	return proto.Marshal(&volleyv1.Stacks{Tasks: tasks})
}

func (h *HangWatcher) readAllStacks(ctx context.Context, watched []WatchedProcess) (tasks []*volleyv1.TaskStacks) {
	var pids []int
	for _, w := range watched {
		pids = append(pids, w.key.PID)
	}
	answers := make([]chan *volleyv1.TaskStacks, len(watched))
	listTrees := sync.OnceValue(func() [][]proctree.Process { return proctree.ListTrees(pids) })
	for i := range watched {
		answers[i] = make(chan *volleyv1.TaskStacks, 1)
		go func() { answers[i] <- h.readStacks(&watched[i], listTrees()[i]) }()
	}
	ctx, cancel := context.WithTimeout(ctx, stacksPatience)
	defer cancel()
	for _, answer := range answers {
		task := &volleyv1.TaskStacks{Error: "its memory could not be read in time: a process may hang in a driver or a file system"}
		select {
		case task = <-answer:
		case <-ctx.Done():
			if len(answer) > 0 {
				task = <-answer
			}
		}
		tasks = append(tasks, task)
	}
	return tasks
}

func (h *HangWatcher) readStacks(w *WatchedProcess, processes []proctree.Process) *volleyv1.TaskStacks {
	task := pystack.ReadTask(processes)
	if pystack.WasRefused(task) && h.p.Supervisor != nil {
		// Yama lets only ancestors read, and a worker that has restarted is none.
		if supervisor := h.p.Supervisor.Client(); supervisor != nil {
			second, _ := supervisor.ReadStacks(w.key.PID) // else the refusal is shown
			task = cmp.Or(second, task)
		}
	}
	dir := cmp.Or(w.attemptDir, w.dir)
	realDir, _ := filepath.EvalSymlinks(dir)
	for _, p := range task.GetProcesses() {
		for _, thread := range p.GetThreads() {
			for _, frame := range thread.GetFrames() {
				frame.File = shortenSourcePath(frame.GetFile(), w.dir, dir, realDir)
			}
		}
	}
	return task
}

var libraryFolder = lazyregexp.New(`^.*/(site-packages|dist-packages|lib(64)?/python3\.\d+)/`)

// shortenSourcePath cuts off what differs between tasks and nodes: the folder of libraries, or one of dirs.
func shortenSourcePath(path string, dirs ...string) string {
	if folder := libraryFolder.FindString(path); folder != "" {
		return path[len(folder):]
	}
	for _, dir := range dirs {
		if rest, isInside := strings.CutPrefix(path, dir+"/"); isInside && dir != "" {
			return rest
		}
	}
	return path
}

// keepStacks only logs an error, since a full disk must not keep a silent attempt alive.
func (h *HangWatcher) keepStacks(ref output.Ref, task *volleyv1.TaskStacks) {
	task.Kept = true
	ref.Attempt = silence.StacksAttempt(ref.Attempt)
	data, err := proto.Marshal(task)
	if err == nil {
		err = h.p.Output.AddWhole(ref, data)
	}
	if err != nil {
		h.p.log.Warn("cannot keep the stacks of a silent task", "job", ref.Job, "index", ref.Index, "error", err)
	}
}
