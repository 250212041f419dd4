// SPDX-License-Identifier: Apache-2.0

package reuse

import (
	"path/filepath"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// sentFiles are all inputs of a job, also the extra ones, by name.
type sentFiles struct {
	inputs  map[string]*volleyv1.Input
	folders map[string]bool
	// packages are by environment, and then by name.
	packages map[string]map[string]*volleyv1.InstalledPackage
}

func newSentFiles(spec *volleyv1.JobSpec) *sentFiles {
	f := &sentFiles{map[string]*volleyv1.Input{}, map[string]bool{".": true, "/": true}, map[string]map[string]*volleyv1.InstalledPackage{}}
	for _, in := range spec.GetInputs() {
		name := sharding.InputName(in)
		f.inputs[name] = in
		for dir := filepath.Dir(name); !f.folders[dir]; dir = filepath.Dir(dir) {
			f.folders[dir] = true
		}
	}
	for _, p := range spec.GetProvenance().GetTracking().GetPackages() {
		if f.packages[p.GetEnvironment()] == nil {
			f.packages[p.GetEnvironment()] = map[string]*volleyv1.InstalledPackage{}
		}
		f.packages[p.GetEnvironment()][p.GetName()] = p
	}
	return f
}

func isExtra(in *volleyv1.Input) bool { return in.GetRole() == volleyv1.InputRole_INPUT_ROLE_EXTRA }
