// SPDX-License-Identifier: Apache-2.0

package pools

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/job/jobfile"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// maxWork is the limit of TryPoolRequest.work.
	maxWork = 32
	// manyTasks stands for a number that is known only when the job starts.
	manyTasks = 1_000_000
	// planTimeout bounds the wait for a plan that the command can do without.
	planTimeout = 20 * time.Second
)

// Work is what a command is about to run in a pool.
type Work []*volleyv1.PoolWork

// With adds a job, or the steps of a flow. plan says what is done already, and may be nil.
func (w Work) With(job *jobfile.Loaded, plan *volleyv1.PlanJobResponse) Work {
	for _, step := range job.Steps {
		w = w.With(step, nil)
	}
	if job.Steps != nil {
		return w
	}
	from, tasks := job.Spec, cmp.Or(job.Size, manyTasks)
	if plan.GetTotal() > 0 && plan.GetDeferred() == nil {
		tasks = plan.GetTotal() - plan.GetReused()
	}
	if from.GetSpace().GetMap().GetData().GetUnits().GetIsOpen() { // more follow, even if these are done
		tasks = max(tasks, 1)
	}
	if !job.Array {
		tasks = min(tasks, 1) // the size of a multi-node job is its ranks
	}
	spec := &volleyv1.JobSpec{
		Resources: from.GetResources(), MultiNode: from.GetMultiNode(), Container: from.GetContainer(), Placement: from.GetPlacement(),
		EstimateMs: from.GetEstimateMs(), Checkpoint: from.GetCheckpoint(), Sbatch: from.GetSbatch(),
	}
	if from.GetMultiNode() != nil { // groups without a program are valid only beside that of the job
		spec.Run, spec.Command = from.GetRun(), from.GetCommand()
	}
	tasks = min(tasks, cmp.Or(from.GetConcurrency(), tasks))
	if i := slices.IndexFunc(w, func(other *volleyv1.PoolWork) bool { return proto.Equal(other.GetSpec(), spec) }); i >= 0 {
		w[i].Tasks += tasks
	} else if len(w) < maxWork {
		w = append(w, &volleyv1.PoolWork{Spec: spec, Tasks: tasks})
	}
	return w
}

// planNamedPool returns the plan of a pool that exists, for a dry run or if its machines cost money. It returns nil if
// the user is no admin or the provider does not answer: the job can wait for machines all the same.
func planNamedPool(ctx context.Context, c *client.Client, pool *volleyv1.Pool, work Work, dryRun bool) *volleyv1.TryPoolResponse {
	settings := pool.GetProvider()
	if costsMoney := settings.GetPricePerHour() > 0 || settings.GetEc2() != nil; settings == nil || !costsMoney && !dryRun {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, planTimeout)
	defer cancel()
	tried, _ := c.TryPoolFor(ctx, pool, work, true)
	return tried
}

// PrintPlan prints the machines of a plan, which may be nil, with their price.
func PrintPlan(w io.Writer, tried *volleyv1.TryPoolResponse) {
	const mostLines = 8
	var machines uint64
	var price float64
	for _, l := range tried.GetPlan() {
		machines, price = machines+uint64(l.GetMachines()), price+float64(l.GetMachines())*l.GetOffer().GetPricePerHour()
	}
	if price > 0 {
		fmt.Fprintf(w, "plan: %s for %s an hour\n", render.Plural(machines, "machine"), render.Money(price))
	} else if machines > 0 {
		fmt.Fprintf(w, "plan: %s\n", render.Plural(machines, "machine"))
	}
	for _, l := range tried.GetPlan()[:min(len(tried.GetPlan()), mostLines)] {
		fmt.Fprintf(w, "  %s\n", describeLaunch(l))
		machines -= uint64(l.GetMachines())
	}
	if machines > 0 {
		fmt.Fprintf(w, "  and %d more\n", machines)
	}
	if first := tried.GetFirst(); first != nil {
		fmt.Fprintf(w, "  first, to prove the settings: %s\n", describeLaunch(first))
	}
}

// describeLaunch returns "2 × g5.xlarge us-east-1a spot (4 CPUs, 14.7 GiB, 1 GPU NVIDIA A10G) at 0.40 an hour".
func describeLaunch(l *volleyv1.Launch) string {
	offer, size := l.GetOffer(), l.GetOffer().GetSize()
	text := fmt.Sprintf("%d × %s", l.GetMachines(), offer.GetName())
	parts := DescribeSize(&volleyv1.Resources{CpuMilli: size.GetCpuMilli(), MemoryBytes: cmp.Or(size.GetMemoryBytes(), l.GetUsualMemoryBytes()), Gpu: size.GetGpu()})
	if model := cmp.Or(offer.GetGpuModel(), size.GetGpuRequest().GetModel()); model != "" && size.GetGpu() > 0 {
		parts += " " + model
	}
	if parts != "" {
		text += " (" + parts + ")"
	}
	if offer.GetPricePerHour() > 0 {
		text += " at " + render.Money(offer.GetPricePerHour()) + " an hour"
	}
	return render.Clean(text)
}

// DescribeSize lists what is known of the size of a machine.
func DescribeSize(size *volleyv1.Resources) string {
	var parts []string
	if n := size.GetCpuMilli(); n > 0 {
		parts = append(parts, state.QuotaCPUs.Amount(uint64(n)))
	}
	if n := size.GetMemoryBytes(); n > 0 {
		parts = append(parts, render.Bytes(n))
	}
	if n := size.GetGpu(); n > 0 {
		parts = append(parts, render.Plural(uint64(n), "GPU"))
	}
	return strings.Join(parts, ", ")
}
