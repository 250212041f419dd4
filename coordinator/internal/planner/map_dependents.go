// SPDX-License-Identifier: Apache-2.0

package planner

import (
	"bytes"
	"context"
	"fmt"

	"github.com/volley-batch/volley/coordinator/internal/jobresults"
	"github.com/volley-batch/volley/coordinator/internal/points"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/text/spelling"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// hasTaskDependents reports whether a job of the caller depends N_TO_N on a job of this name,
// or on one of its tasks. The next such job will expect the shards of a map in
// the places where a first run has them.
func hasTaskDependents(st *state.State, who request.Caller, name string) bool {
	if len(st.JobsNamed(name)) == 0 {
		return false
	}
	for id := range st.JobIndex().DependingOnTasks().All() {
		if !who.Owns(st.Job(id)) {
			continue
		}
		// The spec's names still count after the job that they meant was removed.
		for _, d := range st.Job(id).Spec.GetDependsOn() {
			job, _, task, ok := request.LookupJob(st, who, d.GetJobId())
			if ok && (task || d.GetType() == volleyv1.DependencyType_DEPENDENCY_TYPE_N_TO_N) && st.Job(job).Spec.GetName() == name {
				return true
			}
		}
	}
	return false
}

// CheckPairedMaps refuses an N_TO_N dependency on a map whose tasks were formed
// anew from those of earlier jobs: task i would wait for other records than its own.
func CheckPairedMaps(ctx context.Context, eng request.Engine, blobs dataset.Blobs, depends []*journalv1.Depend, words spelling.Words) error {
	for n, d := range depends {
		if d.GetType() != volleyv1.DependencyType_DEPENDENCY_TYPE_N_TO_N {
			continue
		}
		var spec *volleyv1.JobSpec
		if err := jobresults.ViewEarlierJob(ctx, eng, d.GetJob(), func(j *state.Job) { spec = j.Spec }); err != nil {
			return err
		}
		plain, err := hasPlainShards(ctx, blobs, spec)
		if err != nil {
			return fmt.Errorf("dependsOn[%d]: read the shards of job %d: %w", n, d.GetJob(), err)
		}
		if !plain {
			return request.Invalid("dependsOn[%d]: N_TO_N pairs tasks by their index, and the map %s (job %d) has regrouped its records to reuse earlier results: run that map with %s, and then this job",
				n, spec.GetName(), d.GetJob(), words.Option(spelling.Fresh))
		}
	}
	return nil
}

// hasPlainShards reports whether a job has the tasks that a first run over its data would have.
func hasPlainShards(ctx context.Context, blobs dataset.Blobs, spec *volleyv1.JobSpec) (bool, error) {
	data := points.DataOf(spec)
	if len(data.GetLayout()) == 0 {
		return true, nil
	}
	layout, err := dataset.ReadLayout(ctx, data, blobs)
	if err != nil || !layout.InOrder() {
		return false, err
	}
	f := &taskFormer{spec: spec.GetSpace().GetMap()}
	if err := f.cutShards(sharding.NewBitmap(data.GetRecords()).Complement(), points.NewIdentityReader(ctx, blobs, points.CommonIdentities(data, data).Of(data))); err != nil {
		return false, err
	}
	return bytes.Equal(layout.Encode(), f.shards.Encode()), nil
}
