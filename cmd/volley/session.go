// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"io"
	"iter"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/folder"
	"github.com/volley-batch/volley/cmd/internal/progress"
	"github.com/volley-batch/volley/internal/data/objstore"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/logs"
)

// session is a command's client, of a cluster or of whoever owns .volley.
type session = folder.Session

// opener returns what opens the command's sessions. The flags must have been parsed.
func opener(a *app) *folder.Opener {
	return &folder.Opener{
		Dir: a.dir, FindCluster: a.resolveTarget, DialCluster: a.dial, ConfigureRetry: a.configureRetry,
		Program: folder.Program{
			Version: version(), Logger: a.logger(), Path: executablePath(), Supervisor: supervisorCommand,
			StoredLogs: func() *logs.StoreReader { return storedLogs(a.getenv, "") }, Devices: driverDevices(a.showWarnings),
			OpenStore: func(ctx context.Context) (objstore.Store, error) { return openWorkerStore(ctx, a, "") },
		},
		Notices: folder.Notices{
			Note: a.note, OnWarnings: a.showWarnings, OnMove: newMoveBar(a), OnWorker: a.signals.working.Store,
			OnOtherUsersFolder: func() {
				surviveClosedPipes()
				a.signals.hasLastCall.Store(true)
			},
		},
	}
}

// newMoveBar shows on a terminal how much of the state has moved to or from a host.
func newMoveBar(a *app) func(done, total int64) {
	view := sync.OnceValue(func() progress.View { return liveView(a, a.err)() })
	drawn := time.Now()
	return func(done, total int64) {
		if bar, ok := view().(*progress.Live); ok && done == total {
			bar.Close()
		} else if ok && time.Since(drawn) > 200*time.Millisecond {
			drawn = time.Now()
			bar.UpdateBytes(done, total)
		}
	}
}

// listTasks lists the tasks of a job that are in one of the states, or all.
func listTasks(ctx context.Context, s *session, job string, states ...volleyv1.JobState) iter.Seq2[*volleyv1.Child, error] {
	return s.Children(ctx, &volleyv1.ListChildrenRequest{JobId: job, States: states})
}

func newLogReader(ctx context.Context, s *session, ref client.Ref) logReader {
	return func(req *volleyv1.ReadLogsRequest) iter.Seq2[*volleyv1.ReadLogsResponse, error] {
		return s.ReadLogs(ctx, ref, req)
	}
}

// deleteWithFiles also frees their space before this process ends.
func deleteWithFiles(ctx context.Context, s *session, jobs []*volleyv1.Job) error {
	if err := s.Delete(ctx, idsOf(jobs)...); err != nil {
		return err
	}
	return s.RemoveDeletedFiles(ctx)
}

// warnNoWorker points out unfinished jobs while no process runs the directory's tasks, as after
// kill -9 of `volley run`. Their state alone suggests that they are running.
func warnNoWorker(stderr io.Writer, s *session, jobs ...*volleyv1.Job) {
	jobs = slices.DeleteFunc(jobs, func(j *volleyv1.Job) bool { return client.Terminal(j.GetState()) })
	if len(jobs) == 0 || !s.LacksWorker() {
		return
	}
	what, them := "job "+jobs[0].Id+" does", "it"
	if len(jobs) > 1 {
		what, them = render.Plural(len(jobs), "unfinished job")+" do", "them"
	}
	fmt.Fprintf(stderr, "%s not run now, because no worker runs in %s: `volley wait %s` continues %s\n", what, s.Dir(), jobs[0].Id, them)
}

// resolveJobIDs resolves names of whole jobs.
func resolveJobIDs(ctx context.Context, s *session, stderr io.Writer, verb string, names []string) ([]string, error) {
	refs, notes := make([]client.Ref, len(names)), make([]strings.Builder, len(names))
	errs := callConcurrently(len(names), func(i int) (err error) {
		refs[i], err = resolveJob(ctx, s, &notes[i], names[i])
		return err
	})
	var ids []string
	for i, name := range names {
		if fmt.Fprint(stderr, notes[i].String()); errs[i] != nil {
			return nil, errs[i]
		}
		ref := refs[i]
		if ref.Rank {
			return nil, usagef("job %q: the ranks of a multi-node job belong together: %s takes the whole job, as in %s", name, verb, ref.ID)
		}
		if ref.Child {
			return nil, usagef("job %q: %s takes whole jobs, as in %s", name, verb, ref.ID)
		}
		ids = append(ids, ref.ID)
	}
	return ids, nil
}

// concurrentCalls is how many calls a command makes at once, so that the coordinator journals them together.
const concurrentCalls = 64

// callConcurrently calls f with each number below n, and returns the error of each.
func callConcurrently(n int, f func(i int) error) []error {
	errs := make([]error, n)
	var group errgroup.Group
	group.SetLimit(concurrentCalls)
	for i := range n {
		group.Go(func() error {
			errs[i] = f(i)
			return nil
		})
	}
	_ = group.Wait() // the errors are in errs
	return errs
}
