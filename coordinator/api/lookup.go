// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// taskID returns the id that users see for a task. For a single job it is the
// job's id.
func taskID(j *state.Job, position uint64) string {
	if !j.Array && j.MultiNode() == nil {
		return j.IDString()
	}
	return j.TaskID(position)
}

const succeeded = volleyv1.JobState_JOB_STATE_SUCCEEDED

func taskEnded(s volleyv1.JobState) bool {
	return s == succeeded || s == volleyv1.JobState_JOB_STATE_FAILED
}

// maxAmbiguous is how many matches the error about an ambiguous name lists.
const maxAmbiguous = 10

// resolveNode returns the id of the node with the given id or unique name.
func resolveNode(ctx context.Context, eng Engine, name string) (string, error) {
	if name == "" {
		return "", request.Invalid("node is empty: want the name or the id of a node")
	}
	var id string
	var named []string
	if err := eng.View(ctx, func(st *state.State) {
		if w := st.WorkerByNode(name); w != nil && w.Status != state.NodeGone {
			id = name
			return
		}
		for _, w := range st.Workers() {
			if w.Name() == name {
				id = w.NodeID()
				named = append(named, fmt.Sprintf("%s (%s)", id, strings.TrimPrefix(w.Proto(st).GetState().String(), "NODE_STATE_")))
			}
		}
	}); err != nil {
		return "", request.ToStatus(err)
	}
	switch {
	case id == "":
		return "", noNode(name)
	case len(named) > 1:
		slices.Sort(named)
		more := ""
		if n := len(named) - maxAmbiguous; n > 0 {
			named, more = named[:maxAmbiguous], fmt.Sprintf(" and %d more", n)
		}
		return "", status.Errorf(codes.FailedPrecondition, "several nodes are called %q: %s%s; name one by its id", request.Clip(name), strings.Join(named, ", "), more)
	}
	return id, nil
}

// resolveOptionalNode is resolveNode, but returns "" for an empty name.
func resolveOptionalNode(ctx context.Context, eng Engine, name string) (string, error) {
	if name == "" {
		return "", nil
	}
	return resolveNode(ctx, eng, name)
}

// workerOf returns the number of a node's worker, or 0.
func workerOf(ctx context.Context, eng Engine, id string) (num uint32, err error) {
	err = eng.View(ctx, func(st *state.State) {
		if w := st.WorkerByNode(id); w != nil {
			num = w.Num
		}
	})
	return num, request.ToStatus(err)
}

// nodesPerView is how many nodes one view reads, so that the engine can do
// other work in between.
const nodesPerView = 64

// eachNode calls f, inside views, for every node in order of number, or only
// for the node id if that is not empty.
func eachNode(ctx context.Context, eng Engine, id string, f func(*state.State, *state.Worker)) error {
	var nums []uint32
	if err := eng.View(ctx, func(st *state.State) {
		if id != "" {
			if w := st.WorkerByNode(id); w != nil {
				nums = append(nums, w.Num)
			}
			return
		}
		for _, w := range listShownWorkers(st.Workers()) {
			nums = append(nums, w.Num)
		}
	}); err != nil {
		return request.ToStatus(err)
	}
	for part := range slices.Chunk(nums, nodesPerView) {
		if err := eng.View(ctx, func(st *state.State) {
			for _, n := range part {
				if w := st.Worker(n); w != nil && w.Status != state.NodeGone {
					f(st, w)
				}
			}
		}); err != nil {
			return request.ToStatus(err)
		}
	}
	return nil
}
