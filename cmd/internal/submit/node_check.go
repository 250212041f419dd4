// SPDX-License-Identifier: Apache-2.0

package submit

import (
	"context"

	"github.com/volley-batch/volley/internal/job/jobfile"
	"github.com/volley-batch/volley/internal/job/nodefacts"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// localFacts describes the submitter's machine. It starts each Python only once. The zero value is ready.
type localFacts struct {
	byPython map[string][]*volleyv1.NodeFact
}

// addNodeCheck gives a job the facts that those of nodes are compared with. A stored job gets no paths, since they change
// before it runs.
func (l *localFacts) addNodeCheck(ctx context.Context, spec *volleyv1.JobSpec, isRemote, isStored bool) {
	check := &volleyv1.NodeCheck{Remote: isRemote}
	spec.Provenance.NodeCheck = check
	if !isStored {
		check.Submitter = jobfile.ListNodePaths(spec)
		check.Submitter = nodefacts.ObservePaths(ctx, spec)
	}
	python := jobfile.FindLocalPython(spec)
	if l.byPython == nil {
		l.byPython = map[string][]*volleyv1.NodeFact{"": nil}
	}
	if _, ok := l.byPython[python]; !ok {
		l.byPython[python] = nodefacts.ProbePython(ctx, python, "-E") // tasks do not get this shell's PYTHONPATH
	}
	check.Submitter = append(check.Submitter, l.byPython[python]...)
}
