// SPDX-License-Identifier: Apache-2.0

package launch

import (
	"cmp"
	"context"
	"fmt"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/folder"
	"github.com/volley-batch/volley/cmd/internal/pools"
	"github.com/volley-batch/volley/cmd/internal/submit"
	"github.com/volley-batch/volley/embedded"
	"github.com/volley-batch/volley/internal/job/definition"
	"github.com/volley-batch/volley/internal/job/jobfile"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Source is a job file, a command or a definition, with the flags that override parts of the job.
type Source struct {
	submit.Options
	// DefinitionName is NAME or NAME:REVISION, in place of a file.
	DefinitionName string
	// PassesStdin gives the standard input of this command to the tasks of Command. Options.Stdin is the file that holds it.
	PassesStdin bool
	// NewFolders were missing, and have been created for the files that the tasks of a line write.
	NewFolders []string

	loader submit.Loader
}

// IsFile is false for a command and for a definition. Those run every time.
func (s *Source) IsFile() bool { return s.Command == nil && s.DefinitionName == "" }

// The functions below ask a coordinator what a job file needs to know. None creates a folder for that.

// findSlurmPool is jobfile.Options.FindSlurmPool. The pools of a cluster do not count: they have another's account.
func findSlurmPool(ctx context.Context, o *folder.Opener, from *Source, poolOfJob string) *jobfile.SlurmPool {
	found := &jobfile.SlurmPool{Provider: from.Target.GetProvider(), Scaling: from.Target.GetScaling()}
	if name := cmp.Or(from.Pool, poolOfJob); found.Provider != nil {
		found.IsNew = true
		found.IsElsewhere = from.SendData
	} else if name != "" && from.StateDir != "" {
		_ = o.AskExisting(ctx, nil, func(s *folder.Session) error { // the submit reports a lasting error
			info, err := pools.Find(ctx, s.Client, name)
			found.Provider = info.GetPool().GetProvider()
			found.Scaling = info.GetPool().GetScaling()
			found.IsElsewhere = !s.IsLocal()
			// A copy would get round what its owner has decided.
			isRestricted := info.GetPool().GetDisabled() || (found.Scaling != nil && found.Scaling.BudgetPerDay != nil)
			found.MayBeCopied = s.IsLocal() && from.Target != nil && !isRestricted
			return err
		})
	}
	if found.Provider.GetSlurm() == nil {
		return nil
	}
	return found
}

// keepsTasksHere is jobfile.Options.KeepsTasksHere.
func keepsTasksHere(ctx context.Context, o *folder.Opener, stateDir string) bool {
	keeps := stateDir != ""
	if keeps && embedded.MayHaveOwner(stateDir) {
		_ = o.AskExisting(ctx, nil, func(s *folder.Session) error { // the submit reports a lasting error
			keeps = s.KeepsTasksHere()
			return nil
		})
	}
	return keeps
}

// findMachineSize is jobfile.Options.FindMachineSize. own is what this process may use, which in a task is only the
// task's part. So a worker that runs already has the last word.
func findMachineSize(ctx context.Context, o *folder.Opener, stateDir string, own, wanted *volleyv1.Resources) *volleyv1.Resources {
	fits := wanted.GetCpuMilli() <= own.GetCpuMilli() && wanted.GetMemoryBytes() <= own.GetMemoryBytes()
	if fits || !embedded.MayHaveOwner(stateDir) {
		return own
	}
	size := own
	_ = o.AskExisting(ctx, nil, func(s *folder.Session) error { // the submit reports a lasting error
		nodes, err := s.Nodes(ctx)
		for _, n := range nodes {
			isLocalWorker := n.GetId() == folder.ReadNodeID(stateDir) && n.GetState() == volleyv1.NodeState_NODE_STATE_READY
			if isLocalWorker {
				size = n.GetCapacity()
			}
		}
		return err
	})
	return size
}

func listQueues(ctx context.Context, o *folder.Opener) (names []string) {
	_ = o.AskExisting(ctx, nil, func(s *folder.Session) error { // the submit reports a lasting error
		queues, err := s.Queues(ctx)
		for _, q := range queues {
			names = append(names, q.GetQueue().GetName())
		}
		return err
	})
	return names
}

func listLoadedImages(ctx context.Context, o *folder.Opener) (images []*volleyv1.Image, err error) {
	err = o.AskExisting(ctx, nil, func(s *folder.Session) (err error) {
		images, err = s.LoadedImages(ctx)
		return err
	})
	return images, err
}

// findDefinition returns an active revision, and notes if its name alone has led to another user's.
func findDefinition(ctx context.Context, l Launcher, id string) (d *volleyv1.Definition, err error) {
	notFound := &client.Error{Kind: client.NotFound, Msg: fmt.Sprintf("there is no definition %q: `volley definition register` stores one", id)}
	err = l.Opener.AskExisting(ctx, notFound, func(s *folder.Session) (err error) {
		d, err = s.Definition(ctx, id)
		if err != nil || id != d.GetName() {
			return err
		}
		me, err := s.CertifiedUser(ctx)
		if me != nil && d.GetUser() != "" && d.GetUser() != me.GetName() {
			l.Observer.OnNote(render.Clean(fmt.Sprintf("definition %s is %s, which %s has registered", id, definition.ID(d), d.GetUser())))
		}
		return err
	})
	if err == nil && d.GetDeregisteredAt() != 0 {
		return nil, &client.Error{Kind: client.Refused, Msg: fmt.Sprintf("definition %s was deregistered: `volley definition ls %s` lists the active revisions", definition.ID(d), d.GetName())}
	}
	return d, err
}

// findContinuedRun looks for the run of a schedule that a job file is meant for, and notes what follows from it.
func findContinuedRun(ctx context.Context, l Launcher, from *Source) (run *submit.ContinuedRun, err error) {
	if !from.IsFile() || from.Stored || from.Register {
		return nil, nil
	}
	file := jobfile.PeekScheduled(from.File, from.Options.Options)
	if file == nil {
		return nil, nil
	}
	err = l.Opener.AskExisting(ctx, nil, func(s *folder.Session) (err error) {
		run, err = submit.FindContinuedRun(ctx, s.Client, file, from.Options)
		return err
	})
	if run != nil && run.Note != "" {
		l.Observer.OnNote(render.Clean(run.Note))
	}
	return run, err
}
