// SPDX-License-Identifier: Apache-2.0

package reuse

import (
	"path/filepath"

	"github.com/volley-batch/volley/internal/job/ownfiles"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// sentFiles are all inputs of a job, also the extra ones, by name.
type sentFiles struct {
	inputs  map[string]*volleyv1.Input
	folders map[string]bool
	// packages are by environment, and then by name.
	packages map[string]ownfiles.Packages
}

func newSentFiles(spec *volleyv1.JobSpec) *sentFiles {
	f := &sentFiles{map[string]*volleyv1.Input{}, map[string]bool{".": true, "/": true}, ownfiles.ListPackages(spec)}
	for _, in := range spec.GetInputs() {
		name := sharding.InputName(in)
		f.inputs[name] = in
		for dir := filepath.Dir(name); !f.folders[dir]; dir = filepath.Dir(dir) {
			f.folders[dir] = true
		}
	}
	return f
}

func isExtra(in *volleyv1.Input) bool { return in.GetRole() == volleyv1.InputRole_INPUT_ROLE_EXTRA }
