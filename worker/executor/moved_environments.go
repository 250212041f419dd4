// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/job/inputtree"
	"github.com/volley-batch/volley/internal/job/ownfiles"
	"github.com/volley-batch/volley/internal/job/provenance"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// withMovedEnvironments returns a job whose environments in place are where they are now, if its project has moved
// together with stateDir since the submit. It does not change spec.
func withMovedEnvironments(spec *volleyv1.JobSpec, stateDir string) *volleyv1.JobSpec {
	dir := provenance.SubmitDirBeside(spec, stateDir)
	if dir == "" || dir == spec.GetSubmitDir() {
		return spec
	}
	packages := ownfiles.ListPackages(spec)
	moved := inputtree.ShallowCopy(spec)
	moved.Inputs = slices.Clone(spec.GetInputs())
	for i, in := range moved.GetInputs() {
		if in.GetExternal() == "" || sharding.IsOutside(in) || packages[in.GetPath()] == nil {
			continue
		}
		if _, err := os.Stat(in.GetExternal()); !errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if rel, err := filepath.Rel(spec.GetSubmitDir(), in.GetExternal()); err == nil {
			moved.Inputs[i] = proto.CloneOf(in)
			moved.Inputs[i].External = filepath.Join(dir, rel)
		}
	}
	return moved
}
