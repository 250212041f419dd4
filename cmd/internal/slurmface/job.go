// SPDX-License-Identifier: Apache-2.0

package slurmface

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/job/batchscript"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// job is a job of Volley, with what all of its records have in common. It need not be a batch script.
type job struct {
	*volleyv1.Job
	spec      *volleyv1.JobSpec
	dependsOn []*volleyv1.Dependency
	// onlyTask is set for a single job.
	onlyTask *volleyv1.Child
	// options and request are empty unless the job is a batch script.
	options batchscript.Options
	request batchscript.Request
}

func newJob(d *volleyv1.JobDetail) *job {
	j := &job{Job: d.GetJob(), spec: d.GetSpec(), dependsOn: d.GetDependsOn(), onlyTask: d.GetChild()}
	if !j.isScript() {
		return j
	}
	j.options = batchscript.ParseOptions(j.spec.GetBatchScript().GetOptions())
	j.request, _ = batchscript.NewRequest(j.options) // the submit has checked them
	return j
}

func (j *job) isScript() bool { return j.spec.GetBatchScript() != nil }

func (j *job) hasEnded() bool { return client.Terminal(j.GetState()) }

// indexes returns those of all tasks, as Slurm's commands show them.
func (j *job) indexes() *sharding.Set {
	return collectIndexes(j.GetArrayIndexes(), j.GetSize())
}

// selectIndexes returns those of wanted that the job has. Only an array has any.
func (j *job) selectIndexes(wanted *sharding.Set) *sharding.Set {
	if !j.GetArray() {
		return sharding.NewSet()
	}
	indexes := j.indexes()
	indexes.Intersect(wanted)
	return indexes
}

// refer returns the API's name for the task with one of the job's indexes.
func (j *job) refer(index uint64) client.Ref {
	return client.ChildRef(j.Job, index)
}

func (j *job) name() string { return cmp.Or(j.request.Name, j.GetName()) }

func (j *job) partition() string { return cmp.Or(j.request.Partition, j.GetQueue(), defaultPartition) }

// timeLimit is 0 if there is none.
func (j *job) timeLimit() time.Duration {
	limit := time.Duration(j.GetTimeoutMs()) * time.Millisecond
	if j.spec.GetBatchScript().GetIsCutToFit() {
		return cmp.Or(limit, j.request.Time)
	}
	return limit
}

func (j *job) nodeCount() int {
	return cmp.Or(j.request.Nodes, int(j.GetNodes()), int(j.spec.GetMultiNode().GetNodes()), 1)
}

func (j *job) rankCount() int {
	return cmp.Or(j.request.Ranks, j.nodeCount()*int(max(j.spec.GetMultiNode().GetRanksPerNode(), 1)))
}

func (j *job) cpusPerRank() int {
	return cmp.Or(j.request.CPUsPerRank, countCPUs(j.spec.GetResources()), 1)
}

func (j *job) cpuCount() int { return j.rankCount() * j.cpusPerRank() }

func (j *job) cpusPerNode() int { return (j.cpuCount() + j.nodeCount() - 1) / j.nodeCount() }

// memoryPerNode is in bytes.
func (j *job) memoryPerNode() int64 {
	return cmp.Or(j.request.MemoryPerNode<<20, j.spec.GetResources().GetMemoryBytes()*int64(j.rankCount()/j.nodeCount()))
}

func (j *job) gpusPerNode() int {
	return cmp.Or(j.request.GPUsPerNode, int(j.spec.GetResources().GetGpu())*j.rankCount()/j.nodeCount())
}

// formatResources returns Slurm's list of trackable resources.
func (j *job) formatResources() string {
	text := fmt.Sprintf("cpu=%d", j.cpuCount())
	if memory := j.memoryPerNode(); memory > 0 {
		text += ",mem=" + formatSize(memory*int64(j.nodeCount()), 0)
	}
	text += fmt.Sprintf(",node=%d,billing=%d", j.nodeCount(), j.cpuCount())
	if gpus := j.gpusPerNode(); gpus > 0 {
		text += fmt.Sprintf(",gres/gpu=%d", gpus*j.nodeCount())
	}
	return text
}

func (j *job) workDir() string { return cmp.Or(j.spec.GetWorkdir(), j.spec.GetSubmitDir()) }

// command is empty for a script that had no file.
func (j *job) command() string {
	if script := j.spec.GetBatchScript(); script != nil {
		return strings.TrimSpace(script.GetPath() + " " + strings.Join(script.GetArgs(), " "))
	}
	firstLine, _, _ := strings.Cut(cmp.Or(j.spec.GetRun(), strings.Join(j.spec.GetCommand(), " ")), "\n")
	return firstLine
}

var dependencyWords = map[volleyv1.DependencyType]string{
	volleyv1.DependencyType_DEPENDENCY_TYPE_N_TO_N:  "aftercorr",
	volleyv1.DependencyType_DEPENDENCY_TYPE_ENDED:   "afterany",
	volleyv1.DependencyType_DEPENDENCY_TYPE_FAILED:  "afternotok",
	volleyv1.DependencyType_DEPENDENCY_TYPE_STARTED: "after",
}

func (j *job) formatDependencies() string {
	var items []string
	for _, d := range j.dependsOn {
		if d.GetJobId() != "" {
			items = append(items, cmp.Or(dependencyWords[d.GetType()], "afterok")+":"+strings.Replace(d.GetJobId(), ":", "_", 1)+"(unfulfilled)")
		}
	}
	return strings.Join(items, ",")
}

// countCPUs rounds up.
func countCPUs(r *volleyv1.Resources) int { return int((r.GetCpuMilli() + 999) / 1000) }
