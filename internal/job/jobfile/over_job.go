// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"slices"
	"strings"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// readOverJob reads `over: {job: NAME}`.
func readOverJob(d *decoder, n *node, path string, m *volleyv1.Map) {
	dep, fields := &volleyv1.Dependency{}, dependencyFields[:1]
	readFields(d, n, path, fields, dep)
	requireKeys(d, n, path, fields, "job")
	if strings.Contains(dep.GetJobId(), ":") {
		d.errorf(n.get("job"), path+".job", "name the job without `:index`", "a map takes the rows of a whole job, not of one task")
	}
	m.Over = "job " + dep.GetJobId()
}

// addRecordsDependency makes a map depend on the job whose rows it takes, unless `dependsOn` says how.
func addRecordsDependency(r *report, spec *volleyv1.JobSpec, root *node) {
	job := root.get("map").get("over").get("job")
	if job == nil {
		return
	}
	for _, key := range []string{"format", "delimiter", "encoding", "header", "skip", "sheet", "partitions", "credentials"} {
		if e := root.get("map").entry(key); e != nil {
			r.errorf(e.key, "map."+key, "remove it", "map.%s is for files, and this map takes the rows of a job", key)
		}
	}
	i := dependOn(spec, job.text)
	spec.DependsOn[i].GivesRecords = true
	if slices.ContainsFunc(spec.GetDependsOn(), pairsTasks) {
		r.errorf(root.get("dependsOn"), "dependsOn", "depend on the whole job", "N_TO_N cannot be used in a map over the rows of a job: its tasks are only known when that job has ended")
	}
}

// dependOn returns the position of a job among the dependencies, to which it is added if need be.
func dependOn(spec *volleyv1.JobSpec, job string) int {
	if i := slices.IndexFunc(spec.GetDependsOn(), func(d *volleyv1.Dependency) bool { return d.GetJobId() == job }); i >= 0 {
		return i
	}
	spec.DependsOn = append(spec.DependsOn, &volleyv1.Dependency{JobId: job, Type: volleyv1.DependencyType_DEPENDENCY_TYPE_WHOLE})
	return len(spec.DependsOn) - 1
}

func pairsTasks(d *volleyv1.Dependency) bool {
	return d.GetType() == volleyv1.DependencyType_DEPENDENCY_TYPE_N_TO_N
}
