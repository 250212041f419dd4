// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// sharedPathTimeout is how long workers have to say whether they can read a map's data.
	sharedPathTimeout = 2 * time.Second
	// maxNamedNodes bounds the nodes that an error lists.
	maxNamedNodes = 8
)

// checkSharedPath rejects a map whose data are read in place if a worker that could get its tasks cannot
// read them. Workers that are too old to be asked, or do not answer in time, count as able to.
func checkSharedPath(ctx context.Context, engine Engine, workers Workers, spec *volleyv1.JobSpec) error {
	path := spec.GetSpace().GetMap().GetData().GetSharedPath()
	// Only the commands of a .volley directory set base_env, and its workers are on their machine.
	if path == "" || len(spec.GetBaseEnv()) > 0 || spec.GetDeferred().GetRecords().GetStored() { // the file of then may be gone
		return nil
	}
	type answer struct {
		worker       uint32
		node, whyNot string
	}
	var answers []answer
	place, shape := state.NewPlace(spec), state.ShapeOf(spec.GetResources())
	if err := engine.View(ctx, func(st *state.State) {
		answers = answers[:0]
		for _, w := range st.Workers() {
			if room := w.EmptyRoom(); w.Status == state.NodeReady && place.Matches(w) && room.Fits(shape) > 0 {
				answers = append(answers, answer{worker: w.Num, node: w.Name()})
			}
		}
	}); err != nil {
		return request.ToStatus(err)
	}
	ctx, cancel := context.WithTimeout(ctx, sharedPathTimeout)
	defer cancel()
	var wg sync.WaitGroup
	for i := range answers {
		a := &answers[i]
		wg.Go(func() {
			_ = workers.ReadLog(ctx, a.worker, &volleyv1.LogRequest{Job: 1, SharedPath: path}, func(b []byte) error {
				a.whyNot = string(b)
				return nil
			})
		})
	}
	wg.Wait()
	asked := len(answers)
	if answers = slices.DeleteFunc(answers, func(a answer) bool { return a.whyNot == "" }); len(answers) == 0 {
		return nil
	}
	slices.SortFunc(answers, func(a, b answer) int { return strings.Compare(a.node, b.node) })
	var nodes []string
	for _, a := range answers[:min(len(answers), maxNamedNodes)] {
		nodes = append(nodes, fmt.Sprintf("%s (%s)", a.node, request.Clip(a.whyNot)))
	}
	if more := len(answers) - len(nodes); more > 0 {
		nodes = append(nodes, fmt.Sprintf("and %d more", more))
	}
	ways := "mount the data there at the same path, or put them into S3 and write `over: s3://…`"
	if len(answers) < asked {
		ways += ", or choose the nodes that have them with `placement`"
	}
	return status.Errorf(codes.FailedPrecondition, "map.over: the data are read in place, but %s cannot be read on %d of %d nodes: %s; %s",
		path, len(answers), asked, strings.Join(nodes, ", "), ways)
}
