// SPDX-License-Identifier: Apache-2.0

package ownfiles

import (
	"slices"

	"google.golang.org/protobuf/proto"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// OtherInputs returns the inputs of a job without Volley's files, and without the environments in which the job
// differs from another only by Volley, or by data that tasks may have written there.
func OtherInputs(spec, other *volleyv1.JobSpec) []*volleyv1.Input {
	own := Find(spec, other)
	packages := ListPackages(spec)
	otherPackages := ListPackages(other)
	older := min(spec.GetProvenance().GetWatchedAt(), other.GetProvenance().GetWatchedAt())
	isOwn := func(name string) bool {
		isListed := packages[name] != nil && otherPackages[name] != nil
		return own.Has(name) || (isListed && packages[name].differsOnlyByOwnFiles(otherPackages[name], older))
	}
	return slices.DeleteFunc(slices.Clone(spec.GetInputs()), func(in *volleyv1.Input) bool {
		if in.GetExternal() == "/"+in.GetPath() { // it is outside the project
			return isOwn(in.GetExternal())
		}
		return isOwn(in.GetPath())
	})
}

// OtherEnvironment returns what nodes build, without the copy of Volley that comes from the submitter's installed
// environment. e may be nil, and is not changed.
func OtherEnvironment(e *volleyv1.Environment) *volleyv1.Environment {
	if e.GetRecipe() == nil {
		return e
	}
	markers := markerFiles{}
	for _, f := range e.GetSources() {
		markers.note(f.GetPath())
	}
	// A recipe has installed files in site/ and bin/. Of an editable install, only the metadata is there.
	installed := Set{sites: map[string]bool{"site": true}}
	editable := Set{sites: markers.listSites()}
	rest := proto.CloneOf(e)
	rest.Recipe.Files = slices.DeleteFunc(rest.Recipe.Files, func(f *volleyv1.EnvironmentFile) bool { return installed.Has(f.GetPath()) })
	rest.Sources = slices.DeleteFunc(rest.Sources, func(f *volleyv1.EnvironmentFile) bool { return editable.Has(f.GetPath()) })
	return rest
}
