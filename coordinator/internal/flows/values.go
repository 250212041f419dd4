// SPDX-License-Identifier: Apache-2.0

package flows

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/job/binding"
	"github.com/volley-batch/volley/internal/job/flow"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// maxKeyDepth bounds the levels of nested objects that get keys such as a.b.c.
const maxKeyDepth = 8

// valueReader reads what the jobs of steps have reported, each once. It is for one goroutine.
type valueReader struct {
	Config
	byJob map[uint64]map[string]sharding.Value
	// err is a failure that may pass. What was decided with the values since it was cleared must be dropped.
	err error
}

func newValueReader(c Config) *valueReader {
	return &valueReader{Config: c, byJob: map[uint64]map[string]sharding.Value{}}
}

// newLookup clears err, and returns a flow.Run.ValuesOf.
func (r *valueReader) newLookup(ctx context.Context) func(job uint64) map[string]sharding.Value {
	r.err = nil
	return func(job uint64) map[string]sharding.Value {
		if r.byJob[job] == nil && r.err == nil {
			r.byJob[job], r.err = r.readValues(ctx, job)
		}
		return r.byJob[job]
	}
}

// readValues returns the exit code of a job, and the result and parameters of its only, best or main task.
func (r *valueReader) readValues(ctx context.Context, job uint64) (map[string]sharding.Value, error) {
	values := map[string]sharding.Value{flow.ExitKey: sharding.IntValue(-1)}
	var (
		spec   *volleyv1.JobSpec
		task   *volleyv1.Child
		stored state.StoredOutput
		added  []string
	)
	if err := request.ViewJobByNumber(ctx, r.Engine, job, func(st *state.State, j *state.Job) {
		if code := state.MainFailure(j).GetExitCode(); code != 0 {
			values[flow.ExitKey] = sharding.IntValue(int64(code))
		}
		index := j.Best().Index
		if j.Best().OK {
			values["best"] = sharding.FloatValue(j.Best().Value)
		} else if j.Array {
			return
		}
		if multi := j.MultiNode(); multi != nil {
			index = uint64(j.Spec.GetMultiNode().GetMainNode()) * multi.RanksPerNode()
		}
		spec, task, added = j.Spec, st.Task(j, index), j.AddedRecords()
		stored, _ = j.StoredOutput(index)
	}); err != nil {
		return nil, err
	}
	if spec.GetSpace() != nil {
		addFields(values, "", r.readParams(ctx, job, spec, added, task))
	}
	if stored.Length > 0 {
		reader := r.Outputs.NewReader()
		defer reader.Close()
		reported, err := reader.Read(ctx, stored)
		if mayPass(err) {
			return nil, err
		}
		state.SetResult(task, reported) // if it is lost, the step that needs a key of it fails
	}
	addFields(values, "", []byte(task.GetOutput()))
	return values, nil
}

func (r *valueReader) readParams(ctx context.Context, job uint64, spec *volleyv1.JobSpec, added []string, task *volleyv1.Child) []byte {
	p, err := r.Points.Get(job, spec)
	if err != nil {
		return nil
	}
	defer p.Close()
	_ = p.OpenData(ctx, r.Outputs.Blobs) // without it the task has no parameters
	p.SetAdded(added)
	return []byte(cmp.Or(p.ParamsOf(task), fmt.Sprintf(`{"index":%d}`, task.GetIndex())))
}

// addFields adds the fields of a JSON object whose keys are not taken.
func addFields(values map[string]sharding.Value, prefix string, object []byte) {
	var fields map[string]json.RawMessage
	if strings.Count(prefix, ".") >= maxKeyDepth || json.Unmarshal(object, &fields) != nil {
		return
	}
	for _, key := range slices.Sorted(maps.Keys(fields)) {
		if !values[prefix+key].Present() {
			values[prefix+key] = binding.ParseValue(fields[key])
		}
		addFields(values, prefix+key+".", fields[key])
	}
}
