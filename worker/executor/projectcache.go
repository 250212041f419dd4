// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"slices"
	"sync"

	"google.golang.org/protobuf/proto"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/stage"
)

// projectCache gives successive jobs with the same files the same Project. A slot then keeps its copy of
// the files from one job to the next, as it does between the tasks of an array. It is safe for concurrent use.
type projectCache struct {
	mu         sync.Mutex
	project    *stage.Project // the last that was made, from the arguments below
	inputs     []*volleyv1.Input
	files      []string
	excludeDir string
}

// projectOf is stage.NewProject for the job.
func (c *projectCache) projectOf(spec *volleyv1.JobSpec, inputs []*volleyv1.Input, files []string, excludeDir string) (*stage.Project, error) {
	if len(inputs) == 0 || spec.GetSpace() != nil || spec.GetMultiNode() != nil || spec.GetContainer() != nil {
		return stage.NewProject(inputs, files, excludeDir)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.project != nil && excludeDir == c.excludeDir && slices.Equal(files, c.files) &&
		slices.EqualFunc(inputs, c.inputs, func(a, b *volleyv1.Input) bool { return proto.Equal(a, b) }) {
		return c.project, nil
	}
	project, err := stage.NewProject(inputs, files, excludeDir)
	c.project, c.inputs, c.files, c.excludeDir = project, inputs, files, excludeDir
	return project, err
}
