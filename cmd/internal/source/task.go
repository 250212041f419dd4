// SPDX-License-Identifier: Apache-2.0

package source

import (
	"context"
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/job/inputtree"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// Task is one task, or one record of a map, with what it ran with.
type Task struct {
	// Name is the task as the user knows it, such as "17:3", and Child its result.
	Name  string
	Child *volleyv1.Child
	// Job, Spec and Index are those of the job that has run it. Only the metric and the outputs are those of the job that
	// the user has named, since these may have been added later.
	Job   *volleyv1.Job
	Spec  *volleyv1.JobSpec
	Index uint64
	// NodeFacts are what its node had, if that was another machine.
	NodeFacts []*volleyv1.NodeFact
	// Reads are those of all tasks of Job.
	Reads    *volleyv1.Reads
	Warnings []*volleyv1.Finding
}

// FindTask returns a task of a job that has its spec. For a map, index is the number of a record.
func FindTask(ctx context.Context, c *client.Client, named *volleyv1.JobDetail, index uint64) (*Task, error) {
	job := named.GetJob()
	t := &Task{Name: job.GetId(), Job: job, Spec: named.GetSpec(), Index: index, Child: named.GetChild()}
	ref := client.Ref{ID: job.GetId()}
	if job.GetArray() {
		t.Name = fmt.Sprint(job.GetId(), ":", index)
		ref.Index = index
		ref.Child = true
	}
	if t.Spec.GetSpace().GetMap() != nil {
		return t, t.readObservations(ctx, c, client.Ref{ID: ref.ID})
	}
	if ref.Child {
		d, err := c.Job(ctx, ref)
		if err != nil {
			return nil, err
		}
		t.Child = d.GetChild()
	}
	if t.Child.GetReusedFrom() != "" && t.Child.ReusedIndex != nil {
		if err := t.takeJobThatRan(ctx, c); err != nil {
			return nil, err
		}
	}
	return t, t.readObservations(ctx, c, client.Ref{ID: t.Job.GetId(), Index: t.Index, Child: t.Job.GetArray()})
}

// position counts the tasks of Job from 0.
func (t *Task) position() uint64 { return sharding.PositionFrom(t.Job.GetArrayIndexes(), t.Index) }

// readObservations sets Reads, and NodeFacts as those of a task or a whole job.
func (t *Task) readObservations(ctx context.Context, c *client.Client, ref client.Ref) error {
	e, err := c.Explain(ctx, client.Ref{ID: ref.ID})
	t.Reads = e.GetReads()
	if err != nil || !t.Spec.GetProvenance().GetNodeCheck().GetRemote() {
		return err
	}
	e, err = c.Explain(ctx, ref)
	t.NodeFacts = e.GetNodeFacts()
	return err
}

// wasRerun reports whether `volley rerun` has started the task again, perhaps long after the submit.
func (t *Task) wasRerun() bool {
	attempts := t.Child.GetAttempts()
	for i, a := range attempts[:max(len(attempts)-1, 0)] {
		hasEndedByItself := a.ExitCode != nil && a.GetExitCode() < 128 && !why.IsSilent(a.GetStatusReason())
		if hasEndedByItself && (a.GetExitCode() == 0 || i+1 >= int(t.Spec.GetRetry().GetAttempts())) {
			return true
		}
	}
	return false
}

func (t *Task) takeJobThatRan(ctx context.Context, c *client.Client) error {
	earlier, err := c.Job(ctx, client.Ref{ID: t.Child.GetReusedFrom()})
	if client.Kind(err) == client.NotFound || earlier.GetJob().GetHidden() {
		t.Warnings = append(t.Warnings, finding.ExportMayDiffer.New(t.Name,
			fmt.Sprintf("job %s ran this task, and can no longer be read: these are the files of job %s, which has reused the result", t.Child.GetReusedFrom(), t.Job.GetId())))
		return nil
	}
	if err != nil {
		return err
	}
	spec := inputtree.ShallowCopy(earlier.GetSpec())
	spec.Metric = proto.CloneOf(t.Spec.GetMetric())
	spec.Outputs = t.Spec.GetOutputs()
	spec.KeepsWritten = t.Spec.GetKeepsWritten()
	t.Job = earlier.GetJob()
	t.Spec = spec
	t.Index = t.Child.GetReusedIndex()
	return nil
}

// findPoint returns the parameters of a task of a sweep, in their order and spelling.
func (t *Task) findPoint() (sharding.Point, error) {
	sweep := t.Spec.GetSpace().GetSweep()
	if sweep == nil {
		return sharding.Point{}, nil
	}
	space, err := sharding.NewSpace(sweep)
	switch {
	case err != nil:
		return sharding.Point{}, err
	case !sharding.IsAdaptive(t.Spec):
		return space.At(t.position())
	case t.Child.GetParams() == "":
		return sharding.Point{}, newRefusal("the point of task %s is not drawn yet", t.Name)
	}
	return sharding.SearchSpace{Space: space}.ParsePoint(t.Child.GetParams())
}

func newRefusal(format string, args ...any) error {
	return &client.Error{Kind: client.Refused, Msg: fmt.Sprintf(format, args...)}
}
