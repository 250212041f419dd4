// SPDX-License-Identifier: Apache-2.0

package tablespec

import (
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/job/ownfiles"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// interpreterPath matches a Python that is in no environment. Jobs watch it as a file.
var interpreterPath = lazyregexp.New(`^/.*/python[0-9.]*t?$`)

// listEnvironments returns the names of the inputs that are Python environments, sorted.
func listEnvironments(spec *volleyv1.JobSpec) []string {
	return slices.Sorted(maps.Keys(ownfiles.ListPackages(spec)))
}

// adoptPython gives spec the interpreter and the environments of now, with its own packages where their versions
// differ. It reports whether all environments had a counterpart.
func adoptPython(spec, now *volleyv1.JobSpec) (comparesPackages bool) {
	p := spec.GetProvenance()
	if p.GetTracking() == nil || now.GetProvenance().GetTracking() == nil {
		return true
	}
	before := ownfiles.ListPackages(spec)
	former := listEnvironments(spec)
	present := listEnvironments(now)
	isPython := func(path string) bool {
		return interpreterPath.MatchString(path) || slices.Contains(former, path) || slices.Contains(present, path)
	}
	p.Watched = slices.DeleteFunc(p.Watched, func(w *volleyv1.WatchedPath) bool { return isPython(w.GetPath()) })
	spec.Inputs = slices.DeleteFunc(spec.Inputs, func(in *volleyv1.Input) bool { return isPython(sharding.InputName(in)) })

	comparesPackages = len(former) == len(present)
	p.Tracking.Packages = nil
	differs := map[string]bool{}
	installed := ownfiles.ListPackages(now)
	for n, name := range present {
		packages := installed[name]
		if comparesPackages {
			packages, differs[name] = adoptEqualPackages(before[former[n]], installed[name], name)
		}
		p.Tracking.Packages = slices.AppendSeq(p.Tracking.Packages, maps.Values(packages))
	}
	for _, w := range now.GetProvenance().GetWatched() {
		if isPython(w.GetPath()) {
			w = proto.CloneOf(w)
			w.Digest = markIf(differs[w.GetPath()], w.GetDigest())
			p.Watched = append(p.Watched, w)
		}
	}
	for _, in := range now.GetInputs() {
		if name := sharding.InputName(in); isPython(name) {
			in = proto.CloneOf(in)
			in.Identity = markIf(differs[name], sharding.InputIdentity(in))
			spec.Inputs = append(spec.Inputs, in)
		}
	}
	return comparesPackages
}

// adoptEqualPackages returns the former packages under the name of the present environment. Each installation has
// its own digests, so a package whose version is the same is replaced by the present one.
func adoptEqualPackages(former, present ownfiles.Packages, environment string) (packages ownfiles.Packages, differs bool) {
	packages = ownfiles.Packages{}
	for name, was := range former {
		was.Environment = environment
		packages[name] = was
		if is := present[name]; is != nil && is.GetVersion() == was.GetVersion() {
			packages[name] = is
		}
	}
	return packages, !maps.Equal(packages, present)
}

// markIf returns a digest that no other equals, if it is to differ.
func markIf(differs bool, digest []byte) []byte {
	if differs {
		return append(slices.Clip(digest), 0)
	}
	return digest
}
