// SPDX-License-Identifier: Apache-2.0

package submit

import (
	"fmt"
	"slices"

	"github.com/volley-batch/volley/internal/job/builtin"
	"github.com/volley-batch/volley/internal/job/flow"
	"github.com/volley-batch/volley/internal/job/jobfile"
	"github.com/volley-batch/volley/internal/job/outputpaths"
	"github.com/volley-batch/volley/internal/job/provenance"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// warnOfStaleOutputs names the steps that read the outputs.to or results.to of an earlier step, but get what is
// there at the submit.
func warnOfStaleOutputs(j *Job) {
	if len(j.Steps) == 0 {
		return
	}
	graph, err := flow.Compile(j.Spec.GetFlow())
	if err != nil {
		return // the submit reports it
	}
	written := map[int][]string{}
	for i, step := range j.Spec.GetFlow().GetSteps() {
		written[i] = destinationsOf(step.GetSpec())
	}
	for i, step := range j.Steps {
		for _, earlier := range graph.StepsBefore(i) {
			if read := staleReads(step, written[earlier], j.options); len(read) > 0 {
				j.AddWarningsOf(step, staleOutputWarning("it", read, graph.Names[earlier]))
				break
			}
		}
	}
}

func staleOutputWarning(reader string, read []string, writer string) *volleyv1.Finding {
	return finding.StaleOutputRead.New(read[0], fmt.Sprintf("%s gets %s from before this run, not from %s", reader, render.FirstNames(read), writer), "job", writer)
}

// destinationsOf returns globs for the files in a job's outputs.to and results.to.
func destinationsOf(spec *volleyv1.JobSpec) (globs []string) {
	globs = append(outputpaths.ListFileFolders(spec), spec.GetResults().GetTo())
	if outputs, err := outputpaths.Parse(spec); err == nil && outputs != nil {
		paths := outputs.Globs()
		for _, name := range paths.Names {
			globs = append(globs, paths.Destination(name.Path))
		}
	}
	return slices.DeleteFunc(globs, func(glob string) bool { return glob == "" || glob[0] != '/' })
}

// staleReads returns what a job takes from these destinations at its submit. Hosts that are reached by ssh also get
// copies of what is otherwise read in place.
func staleReads(l *jobfile.Loaded, destinations []string, o Options) (names []string) {
	if len(destinations) == 0 {
		return nil
	}
	isOnHosts := builtin.IsRemotePool(o.Pool) || o.Target.GetProvider().GetSsh() != nil || o.Target.GetProvider().GetEc2().GetManaged() != nil
	isWritten := func(path string) bool {
		return provenance.Ignores(destinations, path) || slices.ContainsFunc(destinations, func(to string) bool { return provenance.Ignores([]string{path}, to) })
	}
	if over := l.Spec.GetSpace().GetMap().GetOver(); isOnHosts && over != "" && isWritten(provenance.AbsolutePath(l.Spec, over)) {
		return []string{over}
	}
	for i, in := range l.Inputs {
		sent := l.Spec.GetInputs()[i]
		isCopy := !in.External && !sent.GetDirectory() || in.CanBeSent && isOnHosts
		if isCopy && sent.GetRole() != volleyv1.InputRole_INPUT_ROLE_EXTRA && !in.IsProgram() && isWritten(in.Path) {
			names = append(names, in.Name)
		}
	}
	return names
}
