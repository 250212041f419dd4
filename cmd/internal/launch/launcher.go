// SPDX-License-Identifier: Apache-2.0

package launch

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/folder"
	"github.com/volley-batch/volley/cmd/internal/submit"
	"github.com/volley-batch/volley/internal/job/jobfile"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Observer is told what happens during a launch. All fields are required.
type Observer struct {
	// OnWarnings may get a finding again, and nil ones.
	OnWarnings func(...*volleyv1.Finding)
	// OnNote gets one line without its end.
	OnNote func(line string)
	// OnSupersede is called before the job of a killed run is terminated.
	OnSupersede func(Superseded)
	// OnLargeLayer and OnTransfer are as in submit.Submitter.
	OnLargeLayer func(image string, bytes int64)
	OnTransfer   func(what string) (update func(done, total int64), end func())
	// OnPoolTrial is called before a launch in a pool is tried, and end with the plan for its machines, which may be nil.
	OnPoolTrial func(*volleyv1.Pool) (end func(*volleyv1.TryPoolResponse))
	// ConfirmEC2 gets what `--on ec2` would create and cost. It must ask the user if needsAnswer. An error ends the launch.
	ConfirmEC2 func(ctx context.Context, setup fmt.Stringer, needsAnswer bool) error
}

// Launcher has what the launches of one command share. Commands that store a job for later use it without a Launch.
type Launcher struct {
	Opener   *folder.Opener
	Observer Observer
	// Input is the command's standard input.
	Input io.Reader
}

// UsageError is a mistake on the command line.
type UsageError struct{ error }

func (e *UsageError) Unwrap() error { return e.error }

func usagef(format string, args ...any) error { return &UsageError{fmt.Errorf(format, args...)} }

// LoadJob reads a job, and refuses it if one of its findings is an error. Otherwise they are not shown yet. The caller
// closes the job.
func (l Launcher) LoadJob(ctx context.Context, from *Source) (_ *submit.Job, err error) {
	from.Input = l.Input
	from.FindSlurmPool = func(ctx context.Context, pool string) *jobfile.SlurmPool {
		return findSlurmPool(ctx, l.Opener, from, pool)
	}
	from.ListQueues = func(ctx context.Context) []string { return listQueues(ctx, l.Opener) }
	from.LoadedImages = func(ctx context.Context) ([]*volleyv1.Image, error) { return listLoadedImages(ctx, l.Opener) }
	from.AskCoordinator = func(ctx context.Context, ifNone error, ask func(*client.Client) error) error {
		return l.Opener.AskExisting(ctx, ifNone, func(s *folder.Session) error { return ask(s.Client) })
	}
	cluster, clusterErr := l.Opener.FindCluster()
	from.Remote = cluster.Addr != "" || from.Pool != ""
	if cluster.Addr == "" {
		from.StateDir, _ = l.Opener.FindDir(true) // opening it reports the error
	}
	var ofStdin *volleyv1.Finding
	switch {
	case from.DefinitionName != "":
		from.Definition, err = findDefinition(ctx, l, from.DefinitionName)
	case from.Command != nil && clusterErr != nil:
		err = clusterErr
	case from.PassesStdin:
		from.Stdin, err = saveStdin(ctx, l, from)
	case from.Script != nil: // a loop that submits scripts may be reading its list from there
	case from.Command != nil && !from.IsReusableLine() && stdinHasData(l.Input):
		ofStdin = finding.StdinNotRead.New("", "the task does not read standard input")
	}
	if err != nil {
		return nil, err
	}
	from.Run, err = findContinuedRun(ctx, l, from)
	if err != nil {
		return nil, err
	}
	j, err := from.loader.Load(ctx, from.Options)
	if err != nil {
		return nil, err
	}
	j.AddUnstoredWarnings(ofStdin)
	if slices.ContainsFunc(j.Findings, finding.IsError) {
		j.Close()
		return nil, l.CheckWarnings(j)
	}
	return j, nil
}

// CheckWarnings shows what was found in the jobs so far, and returns a submit.WarningsError if there are errors among it.
func (l Launcher) CheckWarnings(jobs ...*submit.Job) error {
	l.Observer.OnWarnings(findingsOf(jobs)...)
	return submit.RefuseErrors(findingsOf(jobs))
}

func findingsOf(jobs []*submit.Job) (all []*volleyv1.Finding) {
	for _, j := range jobs {
		all = append(all, j.Findings...)
	}
	return all
}

// NewSubmitter returns the submitter for a session.
func (l Launcher) NewSubmitter(s *folder.Session) *submit.Submitter {
	submitter := &submit.Submitter{Client: s.Client, OnLargeLayer: l.Observer.OnLargeLayer, OnTransfer: l.Observer.OnTransfer, OnNote: l.Observer.OnNote}
	if s.IsLocal() {
		submitter.Embedded = s
	}
	return submitter
}

// PrepareJob is submit.Submitter.Prepare for a job that is stored, and so has no plan. It shows the findings.
func (l Launcher) PrepareJob(ctx context.Context, submitter *submit.Submitter, j *submit.Job) error {
	err := submitter.Prepare(ctx, j)
	l.Observer.OnWarnings(j.Findings...)
	return err
}
