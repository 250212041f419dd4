// SPDX-License-Identifier: Apache-2.0

package scaler

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/job/gpuname"
	"github.com/volley-batch/volley/internal/text/finding"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// A forecast counts no more tasks and multi-node jobs than these: they fill any pool.
const maxForecastTasks, maxForecastPoints = 1_000_000, 64

// forecast is what an empty pool would do for some work.
type forecast struct {
	// plan is TryPoolResponse.plan, and size its sum.
	plan []*volleyv1.Launch
	size fleetSize
	// first has no launch if nothing would start. misfit then says why, in words that follow "pool NAME".
	first       Starting
	provesFirst bool
	misfit      string
}

// forecastPeak returns the dearest of the forecasts for each job alone and for all together: which of them run at
// the same time is not known.
func forecastPeak(pool PoolInput, work []*volleyv1.PoolWork) (peak forecast) {
	if len(work) == 0 {
		return forecast{}
	}
	toRun := slices.DeleteFunc(slices.Clone(work), func(w *volleyv1.PoolWork) bool { return w.GetTasks() == 0 })
	if len(toRun) == 0 {
		return forecast{first: forecastJobs(pool, work).first}
	}
	peak = forecastJobs(pool, toRun)
	for i := 0; i < len(toRun) && len(toRun) > 1; i++ {
		f := forecastJobs(pool, toRun[i:i+1])
		misfit := cmp.Or(peak.misfit, f.misfit)
		if cmp.Or(cmp.Compare(f.size.pricePerHour, peak.size.pricePerHour), cmp.Compare(f.size.cpuMilli, peak.size.cpuMilli)) > 0 {
			peak = f
		}
		peak.misfit = misfit
	}
	return peak
}

// forecastJobs runs Plan on a state that has nothing but the pool and these jobs.
func forecastJobs(pool PoolInput, work []*volleyv1.PoolWork) (f forecast) {
	in := Input{State: state.New(), Now: time.Now(), Pools: []PoolInput{pool}}
	entries := []*journalv1.Entry{{Op: &journalv1.Entry_PoolPut{PoolPut: pool.Settings}}}
	for _, w := range work {
		entries = append(entries, submitsOf(w, pool.Settings.GetName())...)
	}
	for _, e := range entries {
		e.TimeMs = in.Now.UnixMilli()
		_, _, _ = in.State.Apply(e) // the real submit reports what is wrong with a job
	}
	beginning := Plan(in)
	if len(beginning.Start) == 0 {
		for _, wait := range beginning.Waits[1] {
			f.misfit = wait.GetText()
		}
		return f
	}
	f.first = beginning.Start[0]
	lacksProof := newPoolPlan(in, pool).lacksProof(f.first.GetOffer().GetSize().GetGpu() > 0)
	in.isForecast, in.Pools[0].Proof = true, proofGPUs
	for _, start := range Plan(in).Start {
		f.size = f.size.with(&plannedLaunch{Launch: start.Launch, cpuMilli: start.GetOffer().GetSize().GetCpuMilli()}, 1)
		if i := slices.IndexFunc(f.plan, func(l *volleyv1.Launch) bool { return proto.Equal(l.GetOffer(), start.GetOffer()) }); i >= 0 {
			f.plan[i].Machines += start.GetMachines()
		} else {
			f.plan = append(f.plan, start.Launch)
		}
	}
	f.provesFirst = lacksProof && (len(f.plan) > 1 || f.size.machines > int64(f.first.GetMachines()) || f.size.cpuMilli > f.size.machines*f.first.GetOffer().GetSize().GetCpuMilli())
	return f
}

// submitsOf returns jobs that need the same machines as the work, and wait for nothing else.
func submitsOf(work *volleyv1.PoolWork, pool string) (entries []*journalv1.Entry) {
	from, tasks := work.GetSpec(), min(max(work.GetTasks(), 1), maxForecastTasks)
	op := &journalv1.Submit{Size: tasks, Array: true, Spec: &volleyv1.JobSpec{
		Name: "forecast", Run: "true", Resources: from.GetResources(), MultiNode: from.GetMultiNode(), Container: from.GetContainer(),
		EstimateMs: from.GetEstimateMs(), Checkpoint: from.GetCheckpoint(), Sbatch: from.GetSbatch(), Concurrency: from.GetConcurrency(),
		Placement: &volleyv1.Placement{Pool: pool, Zone: from.GetPlacement().GetZone(), Labels: from.GetPlacement().GetLabels()},
	}}
	jobs := uint64(1)
	if from.GetMultiNode() != nil {
		jobs = min(tasks, cmp.Or(from.GetConcurrency(), tasks), maxForecastPoints)
		op.Size, op.Array, op.Spec.Concurrency = sharding.Ranks(from.GetMultiNode()), false, 0
	}
	for range jobs {
		entries = append(entries, &journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: op}})
	}
	return entries
}

// warnOfUnlistedModels explains a plan with other GPUs than the work asks for: a site names its types freely, so each is tried.
func warnOfUnlistedModels(offers []*volleyv1.Offer, work []*volleyv1.PoolWork) (warnings []*volleyv1.Finding) {
	var types []string
	for _, o := range offers {
		if name := o.GetGpuModel(); o.GetResizable() && name != "" && !slices.Contains(types, name) {
			types = append(types, name)
		}
	}
	for _, w := range work {
		resources := w.GetSpec().GetResources()
		model := state.ShapeOf(resources).Model
		if len(types) > 0 && w.GetTasks() > 0 && !slices.ContainsFunc(types, func(name string) bool { return gpuname.IsOfModel(name, model) }) {
			warnings = append(warnings, finding.GPURequestUnmatched.New(model, fmt.Sprintf("no GPU type of the pool is named after the model %s, so it waits for one machine of each type to find out: %s",
				resources.GetGpuRequest().GetModel(), strings.Join(types, ", "))))
		}
	}
	return slices.CompactFunc(warnings, func(a, b *volleyv1.Finding) bool { return finding.KeyOf(a) == finding.KeyOf(b) })
}
