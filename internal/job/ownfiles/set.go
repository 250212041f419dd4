// SPDX-License-Identifier: Apache-2.0

package ownfiles

import (
	"path"
	"strings"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// moduleName is the folder of the Python package, and programName the file of the program.
	moduleName  = "volley"
	programName = "volley"
	// pluginFolder has the launcher for Hydra, beside the Python package.
	pluginFolder = "hydra_plugins/volley_launcher"
	// minProgramBytes tells the program from a user's script of the same name. Every release is much larger.
	minProgramBytes = 8 << 20
)

// Each release's `import volley` loads both modules. They tell the Python package from a user's folder of the same name.
const (
	firstMarker  = "_connection.py"
	secondMarker = "_sending.py"
)

// Set has the paths that are Volley's own. They are spelled as in volleyv1.Provenance.
type Set struct {
	// sites are the folders that hold the Python package.
	sites map[string]bool
	// isProgram has the inputs that are named like the program.
	isProgram map[string]bool
}

// Find looks at the inputs of jobs, and at the paths that their tasks use in place.
func Find(specs ...*volleyv1.JobSpec) Set { return NewFinder(specs...).Set() }

// Finder is Find for a caller that has many jobs with nearly the same inputs, and adds only those that differ.
type Finder struct {
	markers   markerFiles
	isProgram map[string]bool
}

// NewFinder begins with all that some jobs have.
func NewFinder(specs ...*volleyv1.JobSpec) *Finder {
	f := &Finder{markers: markerFiles{}, isProgram: map[string]bool{}}
	for _, spec := range specs {
		for _, in := range spec.GetInputs() {
			f.AddInput(in)
		}
		f.AddUsedInPlace(spec)
	}
	return f
}

// AddInput looks at an input, which may be nil.
func (f *Finder) AddInput(in *volleyv1.Input) {
	for _, name := range []string{in.GetPath(), in.GetExternal()} {
		if !strings.Contains(name, moduleName) { // the program has that name too
			continue
		}
		f.markers.note(name)
		if hasProgramName(name) {
			f.isProgram[name] = !in.GetDirectory() && in.GetSize() >= minProgramBytes
		}
	}
}

// AddUsedInPlace looks at the paths that the tasks of a job use in place.
func (f *Finder) AddUsedInPlace(spec *volleyv1.JobSpec) {
	for _, state := range spec.GetProvenance().GetTracking().GetStates() {
		f.markers.note(state.GetPath())
	}
}

// Set returns what was found. The Finder must not be used afterwards.
func (f *Finder) Set() Set { return Set{sites: f.markers.listSites(), isProgram: f.isProgram} }

// Has reports whether a path is one of Volley's files, or a folder of nothing else.
func (s Set) Has(name string) bool {
	if hasProgramName(name) && s.isProgramFile(name) {
		return true
	}
	for site := range s.sites {
		if isInstalledIn(site, name) {
			return true
		}
	}
	return false
}

func (s Set) isProgramFile(name string) bool {
	if isProgram, isInput := s.isProgram[name]; isInput {
		return isProgram
	}
	return path.Base(path.Dir(name)) == "bin" // no size is recorded of what tasks have only looked at
}

// hasProgramName is also true for the programs for other machines, which a wheel brings along.
func hasProgramName(name string) bool {
	base := path.Base(name)
	return base == programName || strings.HasPrefix(base, programName+"-linux-")
}

// isInstalledIn reports whether a path belongs to the Python package in the folder site, or to its metadata.
func isInstalledIn(site, name string) bool {
	below, isBelow := strings.CutPrefix(name, site+"/")
	if !isBelow && site != "." {
		return false
	}
	top, _, _ := strings.Cut(below, "/")
	isMetadata := strings.HasPrefix(top, PackageName+"-") && strings.HasSuffix(top, ".dist-info")
	return top == moduleName || isMetadata || strings.HasPrefix(below+"/", pluginFolder+"/")
}

// markerFiles collects the paths that are named like firstMarker or secondMarker.
type markerFiles map[string]bool

func (m markerFiles) note(name string) {
	if base := path.Base(name); base == firstMarker || base == secondMarker {
		m[name] = true
	}
}

// listSites returns the folders that hold the Python package.
func (m markerFiles) listSites() map[string]bool {
	sites := map[string]bool{}
	for name := range m {
		dir := path.Dir(name)
		hasBoth := m[path.Join(dir, firstMarker)] && m[path.Join(dir, secondMarker)]
		if hasBoth && path.Base(dir) == moduleName {
			sites[path.Dir(dir)] = true
		}
	}
	return sites
}
