// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/data/environment"
	"github.com/volley-batch/volley/internal/job/nodefacts"
	"github.com/volley-batch/volley/internal/job/provenance"
	"github.com/volley-batch/volley/internal/job/reads"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// maxNodePaths bounds the paths that each node looks at before its first task.
const maxNodePaths = 256

// ListNodePaths returns facts, with nothing but names, for the watched paths and shared folders that tasks read on their node.
func ListNodePaths(spec *volleyv1.JobSpec) (facts []*volleyv1.NodeFact) {
	inputs, text := map[string]*volleyv1.Input{}, joinTexts(spec)
	for _, in := range spec.GetInputs() {
		inputs[sharding.InputName(in)] = in
	}
	text = strings.NewReplacer("$HOME/", "~/", "${HOME}/", "~/", "${{HOME}}/", "~/").Replace(text)
	folders := nodefacts.FindSharedFolders(spec)
	for _, name := range slices.Sorted(maps.Keys(folders)) {
		isWritten := slices.ContainsFunc(spec.GetProvenance().GetWatched(), func(w *volleyv1.WatchedPath) bool { return w.GetPath() == name && w.GetMayWrite() })
		if len(facts) < maxNodePaths && !isWritten && !environment.Is(folders[name].GetExternal()) {
			facts = append(facts, &volleyv1.NodeFact{Kind: nodefacts.Path, Name: name})
		}
	}
	for _, w := range spec.GetProvenance().GetWatched() {
		name, abs, in := w.GetPath(), provenance.AbsolutePath(spec, w.GetPath()), inputs[w.GetPath()]
		info, err := os.Stat(abs)
		switch {
		case len(facts) == maxNodePaths, folders[name] != nil, w.GetMayWrite(), err == nil && holdsSecret(spec, abs, info):
			continue
		case filepath.Base(filepath.Dir(abs)) == "bin" && pythonWordRE.MatchString(filepath.Base(abs)+" "), environment.Containing("/", abs) != "": // it counts by its version
			continue
		case strings.Contains(text, abs):
		case name == abs && err == nil && isInstalledSoftware(spec, abs, info):
			continue
		case in != nil && !in.GetDirectory() && name != abs: // it is sent, or its worker checks it
			continue
		case name != abs && spec.GetWorkdir() == "" && (in != nil || w.GetAlwaysInput()): // tasks have their own directory
			continue
		default:
			if rest, ok := relWithin(os.Getenv("HOME"), abs); ok && strings.Contains(text, "~/"+rest) {
				name = "~/" + rest
			}
		}
		facts = append(facts, &volleyv1.NodeFact{Kind: nodefacts.Path, Name: name})
	}
	for _, in := range spec.GetInputs() { // tasks do not read their copy of a file that the job names by its absolute path
		name := sharding.InputName(in)
		isListed := func(f *volleyv1.NodeFact) bool { return f.GetName() == name }
		isCopy := in.GetExternal() == "" && !in.GetArchive() && !in.GetDirectory()
		if len(facts) < maxNodePaths && isCopy && strings.Contains(text, provenance.AbsolutePath(spec, name)) && !slices.ContainsFunc(facts, isListed) {
			facts = append(facts, &volleyv1.NodeFact{Kind: nodefacts.Path, Name: name})
		}
	}
	return facts
}

// isInstalledSoftware reports whether a path outside the project is a tool, a library, their settings, or a part of an
// editable package. Nodes have those in other places.
func isInstalledSoftware(spec *volleyv1.JobSpec, abs string, info fs.FileInfo) bool {
	tail := filepath.Join("/", filepath.Base(filepath.Dir(abs)), filepath.Base(abs)) + "/"
	isSent := func(f *volleyv1.EnvironmentFile) bool { return strings.Contains(f.GetPath()+"/", tail) }
	isCode := info.Mode()&0o100 != 0 && filepath.Ext(abs) == "" || codeFileRE.MatchString(abs)
	return !info.IsDir() && isCode || strings.Contains(abs, "/.") || slices.ContainsFunc(spec.GetEnvironment().GetSources(), isSent)
}

var codeFileRE = lazyregexp.New(`\.(py|dylib|so[.0-9]*)$`)

func joinTexts(spec *volleyv1.JobSpec) string {
	var all strings.Builder
	for _, t := range textsOf(spec) {
		all.WriteString(t.text + " ")
	}
	return all.String()
}

var pythonWordRE = lazyregexp.New(`(?:^|[\s;&|("'])((?:[^\s;&|("']*/)?python[0-9.]*)[\s"']`)

// FindLocalPython returns the interpreter that a job's tasks would run on this machine; empty: none is known.
func FindLocalPython(spec *volleyv1.JobSpec) string {
	tracking, word := spec.GetProvenance().GetTracking(), "python3"
	if m := pythonWordRE.FindStringSubmatch(joinTexts(spec)); m != nil {
		word = m[1]
	}
	switch {
	case !tracking.GetPython():
		return ""
	case filepath.IsAbs(word):
		return word
	case len(tracking.GetPackages()) > 0:
		return filepath.Join(provenance.AbsolutePath(spec, tracking.GetPackages()[0].GetEnvironment()), "bin", "python")
	case strings.Contains(word, "/"), strings.Contains(joinTexts(spec), "uv run"):
		return ""
	default:
		return word
	}
}

// ProbeNode answers the Deferred.probe of a spec with what this machine has.
func ProbeNode(ctx context.Context, spec *volleyv1.JobSpec) {
	check, tracking := spec.GetProvenance().GetNodeCheck(), spec.GetProvenance().GetTracking()
	if check == nil || spec.GetDeferred().GetProbe() == nil {
		return
	}
	check.Probed = append(nodefacts.ObservePaths(ctx, spec), nodefacts.OwnSetup())
	for _, python := range spec.GetDeferred().GetProbe().GetPythons() {
		check.Probed = append(check.Probed, nodefacts.ProbePython(ctx, python)...)
	}
	var folders reads.EntryStamper
	for _, state := range tracking.GetStates() {
		abs := provenance.AbsolutePath(spec, state.GetPath())
		path := abs
		if reads.IsSiblingPattern(abs) {
			path = filepath.Dir(abs)
		}
		info, err := os.Stat(path)
		if err != nil || info.IsDir() && spec.GetSpace().GetMap() != nil { // as in observeUsedPaths
			continue
		}
		_, changed := environment.FileTimes(info)
		state.Stamp, state.ChangedAt = reads.StampOf(info.Size(), info.ModTime().UnixNano()), max(state.GetChangedAt(), changed.UnixMilli())
		if path != abs {
			_, state.Stamp = reads.ListSiblings(abs)
		} else if info.IsDir() {
			state.EntriesStamp = folders.Stamp(abs)
		}
	}
}

// isOnlyOnNodes reports whether a job runs elsewhere, and this machine lacks an absolute path, or the folder of a glob.
func isOnlyOnNodes(o Options, spec *volleyv1.JobSpec, path string) bool {
	if wildcard := strings.IndexAny(path, "*?[{"); wildcard >= 0 {
		path = filepath.Dir(path[:wildcard])
	}
	_, err := os.Stat(path)
	return (o.Remote || spec.GetPlacement().GetPool() != "") && filepath.IsAbs(path) && errors.Is(err, fs.ErrNotExist)
}

// leaveRecordsToNodes has a node read the records of a map that this machine lacks, and reports whether it does so.
// mayAppear says that an earlier job may yet write them here.
func leaveRecordsToNodes(o Options, spec *volleyv1.JobSpec, mayAppear bool) bool {
	over := spec.GetSpace().GetMap().GetOver()
	if mayAppear { // but hardly a folder such as /home/NAME
		elements := strings.Split(over, "/")
		over = strings.Join(elements[:min(len(elements)-1, 3)], "/")
	}
	if o.Register || !isOnlyOnNodes(o, spec, over) || mayAppear && o.StateDir == "" { // a cluster reads those on a node anyway
		return false
	}
	spec.Deferred = cmp.Or(spec.Deferred, &volleyv1.Deferred{})
	spec.Deferred.Probe = &volleyv1.NodeProbe{}
	return true
}
