// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/job/bestpoints"
	"github.com/volley-batch/volley/internal/job/sampler"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// bestOfJob is `{job: NAME, best: N}`.
type bestOfJob struct {
	job  string
	best uint64
}

var bestOfJobFields = []field[*bestOfJob]{
	{
		key: "job", typ: "id or name", def: "required", example: "job: search",
		doc: "A sweep with a metric. This job waits until it has ended, in whatever way. `startWith` takes the same two keys.",
		read: func(d *decoder, n *node, path string, b *bestOfJob) {
			dep := &volleyv1.Dependency{}
			dependencyFields[0].read(d, n, path, dep)
			b.job = dep.GetJobId()
			if strings.Contains(b.job, ":") {
				d.errorf(n, path, "name the job without `:index`", "%s: the best points are those of a whole job, not of one task", path)
			}
		},
	},
	{
		key: "best", typ: "integer", def: "required", example: "best: 3",
		doc: "How many of its best points are taken, at most 10,000. With `metric.per` in that job, so many for each value.",
		read: func(d *decoder, n *node, path string, b *bestOfJob) {
			best, _ := d.integer(n, path, 1, bestpoints.MaxBest)
			b.best = uint64(best)
		},
	},
}

func isBestOfJob(n *node) bool { return n != nil && n.kind == kindMap }

func readBestOfJob(d *decoder, n *node, path string) (b bestOfJob) {
	readFields(d, n, path, bestOfJobFields, &b)
	requireKeys(d, n, path, bestOfJobFields, "job", "best")
	return b
}

// addPointsDependency defers a sweep until the job whose best points it takes has ended. A search often has points
// that fail, so its outcome does not matter unless `dependsOn` says so.
func addPointsDependency(r *report, spec *volleyv1.JobSpec, root *node) {
	given := root.get("sweep").get(keyOfGivenPoints(root))
	if !isBestOfJob(given) || r.failed() {
		return
	}
	source := readBestOfJob(&decoder{}, given, "")
	written := len(spec.GetDependsOn())
	i := dependOn(spec, source.job)
	spec.DependsOn[i].GivesRecords = true
	if i == written {
		spec.DependsOn[i].Type = volleyv1.DependencyType_DEPENDENCY_TYPE_ENDED
	}
	spec.Deferred = cmp.Or(spec.Deferred, &volleyv1.Deferred{})
	spec.Deferred.BestPoints = source.best
	if slices.ContainsFunc(spec.GetDependsOn(), pairsTasks) {
		r.errorf(root.get("dependsOn"), "dependsOn", "depend on the whole job", "N_TO_N cannot be used with the best points of a job: they are only known when that job has ended")
	}
}

// loadExamples returns points that stand in for the best ones of the job under a key of the sweep. It returns nil
// after reporting a diagnostic.
func loadExamples(ctx context.Context, l *loader, key string, sw *volleyv1.Sweep) (*volleyv1.Table, error) {
	path := keyPath("sweep", key)
	best := l.Spec.GetDeferred().GetBestPoints()
	job := l.doc.root.get("sweep").get(key).get("job")
	switch {
	case l.o.Register:
		l.report.errorf(job, path, "submit the job file itself", "a definition cannot take the best points of a job")
		return nil, nil
	case key == "startWith" && best > sw.GetPoints():
		l.report.errorf(l.doc.root.get("sweep").get("points"), "sweep.points", "", "sweep.points: the %d points of startWith count towards it: raise it to at least %[1]d", best)
		return nil, nil
	}
	source, err := findJob(ctx, l.o.FindJob, job.text, l.dir)
	if err != nil {
		l.report.errorf(job, path, "", "%s: %v", path, err)
		return nil, ctx.Err()
	}
	names, unknown, err := bestpoints.Names(source, sw)
	if err != nil {
		l.report.errorf(job, path, "", "%s: job %s %v", path, job.text, err)
		return nil, nil
	}
	if len(unknown) > 0 {
		message := fmt.Sprintf("%s: the points of job %s are taken without %s, which sweep.params lacks", path, job.text, clip(strings.Join(unknown, ", "), 200))
		l.report.warn(job.location(), finding.ParameterUnused.NewWithRemedy(unknown[0], message, ""))
	}
	examples, err := bestpoints.Examples(source.GetSpace().GetSweep(), names)
	if err != nil {
		l.report.errorf(job, path, "", "%s: the points of job %s cannot be read: %v", path, job.text, err)
		return nil, nil
	}
	if key == "startWith" { // the files of a search are found by its parameters
		examples.Cells = examples.Cells[:min(len(examples.Cells), int(best)*len(names))]
	}
	aliases, err := sharding.ColumnAliases(names)
	setColumnNames(examples, aliases, names)
	return examples, err
}

// jobFinder is Options.FindJob.
type jobFinder = func(ctx context.Context, reference, dir string) (*volleyv1.JobSpec, error)

// findJob calls find, which may be nil.
func findJob(ctx context.Context, find jobFinder, reference, dir string) (*volleyv1.JobSpec, error) {
	if find == nil {
		return nil, fmt.Errorf("there is no job %q", reference)
	}
	return find(ctx, reference, dir)
}

// findStepOrJob returns the jobFinder for a step of a flow. Only the steps before it have been loaded.
func findStepOrJob(flow *volleyv1.JobSpec, step int, other jobFinder) jobFinder {
	return func(ctx context.Context, reference, dir string) (*volleyv1.JobSpec, error) {
		name := strings.TrimPrefix(reference, flow.GetName()+".")
		steps := flow.GetFlow().GetSteps()
		switch i := slices.IndexFunc(steps, func(s *volleyv1.FlowStep) bool { return s.GetName() == name }); {
		case i < 0:
			return findJob(ctx, other, reference, dir)
		case i == step:
			return nil, errors.New("a step cannot take its own points")
		case i > step:
			return nil, fmt.Errorf("write the step %s above the one that takes its points", name)
		default:
			return steps[i].GetSpec(), nil
		}
	}
}

// checkExamples is the rest of checkSweep while examples stand in for the points. What depends on their number or on
// single values is checked when the points are chosen.
func checkExamples(r *report, spec *volleyv1.JobSpec, root *node, formats []formatUse, space *sharding.Space) uint64 {
	if err := sampler.CheckJob(spec, space.Len()); err != nil {
		r.errorf(root.get("sweep").get("sampler"), "sweep.sampler", "", "%v", err)
	}
	checkFormats(r, formats, space)
	return space.Len()
}
