// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"cmp"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

var jobInputFields = []field[*volleyv1.JobInput]{
	{
		key: "job", typ: "id, id:index or name", def: "required", doc: "The job whose outputs tasks get, or one task of it. It becomes a dependency.", example: "job: train",
		read: func(d *decoder, n *node, at string, _ *volleyv1.JobInput) {
			dependencyFields[0].read(d, n, at, &volleyv1.Dependency{})
		},
	},
	{
		key: "files", typ: "list of paths", def: "required", doc: "Files, folders or globs among its `outputs`. Each must match.", example: "files: [model.pt]",
		read: func(d *decoder, n *node, at string, in *volleyv1.JobInput) {
			items, ok := d.list(n, at, "paths")
			if ok && len(items) == 0 {
				d.errorf(n, at, "name an output", "%s is empty", at)
			}
			for i, item := range items {
				in.Files = append(in.Files, readPathInTask(d, item, indexPath(at, i)))
			}
		},
	},
	{
		key: "of", typ: "same | best | all", def: "same", doc: "Whose files a task gets: those of the same point, of the best by that job's metric (of each value of its `metric.per`), or of all.", example: "of: best",
		read: func(d *decoder, n *node, at string, in *volleyv1.JobInput) {
			in.Of, _ = oneOf(d, n, at, true, []string{"same", "best", "all"}, []volleyv1.InputChoice{
				volleyv1.InputChoice_INPUT_CHOICE_UNSPECIFIED, volleyv1.InputChoice_INPUT_CHOICE_BEST, volleyv1.InputChoice_INPUT_CHOICE_ALL,
			})
		},
	},
	{
		key: "to", typ: "path", def: "where the task starts; with `all`, `JOB/{index}`", example: `to: "models/{seed}"`,
		doc:  "The folder that gets them. Placeholders, here and in `files`, are those of the task that they come from.",
		read: func(d *decoder, n *node, at string, in *volleyv1.JobInput) { in.To = readPathInTask(d, n, at) },
	},
}

func readPathInTask(d *decoder, n *node, at string) string {
	name, ok := d.text(n, at)
	if ok && !filepath.IsLocal(name) {
		d.errorf(n, at, "write a relative path without `..`", "%s: %q is not below the directory of a task", at, clip(name, 60))
	}
	return path.Clean(name)
}

// isJobInput tells `{job: NAME, …}` from the paths in `inputs`.
func isJobInput(item *node) bool { return item.kind == kindMap }

// maxDependencies is what a coordinator accepts.
const maxDependencies = 64

// readJobInputs reads the jobs in `inputs`, makes the spec depend on them, and defers it.
func readJobInputs(d *decoder, spec *volleyv1.JobSpec, root *node) {
	written := len(listItems(root.get("dependsOn")))
	for i, item := range listItems(root.get("inputs")) {
		if !isJobInput(item) {
			continue
		}
		in, at := &volleyv1.JobInput{}, indexPath("inputs", i)
		readFields(d, item, at, jobInputFields, in)
		requireKeys(d, item, at, jobInputFields, "job", "files")
		switch {
		case item.get("job") == nil:
			continue
		case len(spec.GetDependsOn()) > maxDependencies:
			d.errorf(item, at, "make those jobs the tasks of one array or sweep", "a job may depend on at most %d jobs", maxDependencies)
			return
		case root.get("workdir") != nil:
			d.errorf(item, at, "remove `workdir`, or give that job `outputs.to` and depend on it", "%s: the outputs of a job go into a task's own directory, and with `workdir` it has none", at)
		case slices.ContainsFunc(spec.GetDependsOn(), pairsTasks):
			d.errorf(item, at, "remove the N_TO_N dependency: `inputs` pairs the tasks", "%s cannot be used with N_TO_N: files are chosen when their job has ended", at)
		}
		job := item.get("job").text
		n := dependOn(spec, job)
		kind := spec.DependsOn[n].GetType()
		if kind == volleyv1.DependencyType_DEPENDENCY_TYPE_STARTED {
			d.errorf(item, at, "remove `type: STARTED` from that dependency", "%s: the files of job %s are chosen when it has ended", at, job)
		}
		in.Dependency = uint32(n)
		in.OnlyFiles = n >= written || kind == volleyv1.DependencyType_DEPENDENCY_TYPE_ENDED || kind == volleyv1.DependencyType_DEPENDENCY_TYPE_FAILED
		if in.Of == volleyv1.InputChoice_INPUT_CHOICE_ALL {
			in.To = cmp.Or(in.To, job+"/{index}")
		}
		spec.Deferred, spec.JobInputs = cmp.Or(spec.Deferred, &volleyv1.Deferred{}), cmp.Or(spec.JobInputs, &volleyv1.JobInputs{})
		spec.JobInputs.Sources = append(spec.JobInputs.Sources, in)
	}
}

var anyPlaceholder = lazyregexp.New(`\{[^{}]*\}`)

// jobInputGlobs returns the paths below base that the outputs of other jobs will take. What lies there now, as after
// `volley get`, is not sent. A glob at the top, such as *.json, is left out: it may match files that tasks need.
func jobInputGlobs(spec *volleyv1.JobSpec, base string) (globs []string) {
	for _, in := range spec.GetJobInputs().GetSources() {
		for _, name := range in.GetFiles() {
			if glob := anyPlaceholder.ReplaceAllString(path.Join(in.GetTo(), name), "*"); glob != "." && !strings.ContainsAny(glob[:1], "*?[") {
				globs = append(globs, filepath.Join(base, glob))
			}
		}
	}
	return globs
}
