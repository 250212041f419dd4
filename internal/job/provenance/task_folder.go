// SPDX-License-Identifier: Apache-2.0

package provenance

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// taskFolderRE matches a path up to the end of the innermost directory that package workdir has made for a task.
var taskFolderRE = lazyregexp.New(`^((.*)/work/([1-9]\d{0,17})(\.stable|/\d+)?/(\d+)(?:\.\d+){1,2})(?:/|$)`)

// TaskFolder is the working directory of a task, which holds a copy of its job's project. The zero value is none.
type TaskFolder struct {
	Path string
	// workerDir is the data directory of the worker.
	workerDir string
	job       uint64
	index     string
	// isStable says that it is named after the job that began a training, which a later job may continue.
	isStable bool
}

// TaskFolderAround returns the task's folder that a path is or lies in. It goes by the path alone.
func TaskFolderAround(path string) TaskFolder {
	if !strings.Contains(path, "/work/") {
		return TaskFolder{}
	}
	m := taskFolderRE.FindStringSubmatch(path)
	if m == nil {
		return TaskFolder{}
	}
	job, _ := strconv.ParseUint(m[3], 10, 64) // it has at most 18 digits
	return TaskFolder{Path: m[1], workerDir: m[2], job: job, index: m[5], isStable: m[4] == ".stable"}
}

// stateParent returns the folder in whose .volley the task has run; empty: it has run in a cluster.
func (f TaskFolder) stateParent() string {
	if parent, isLocal := strings.CutSuffix(f.workerDir, "/.volley/worker"); isLocal {
		return parent
	}
	return ""
}

// IsInTaskFolder reports whether a path lies in the working directory of a task.
func IsInTaskFolder(path string) bool { return TaskFolderAround(path).Path != "" }

// HaveOtherIndexes reports whether two paths lie in the folders of tasks with different indexes, of whatever jobs. A
// user's folder counts as task 0. Each task of an array has its own records, which must not replace those of another.
func HaveOtherIndexes(a, b string) bool {
	return cmp.Or(TaskFolderAround(a).index, "0") != cmp.Or(TaskFolderAround(b).index, "0")
}

// AreAttemptsOfOneTask reports whether two paths lie in different folders of the same task.
func AreAttemptsOfOneTask(a, b string) bool {
	x := TaskFolderAround(a)
	y := TaskFolderAround(b)
	return x.Path != y.Path && x.job == y.job && x.index == y.index
}

// InDifferentCopies reports whether a task has submitted one of two jobs from its folder, and the other comes from
// elsewhere. A relative path then means another file to each, even at the same time.
func InDifferentCopies(a, b *volleyv1.JobSpec) bool {
	return a.GetSubmitDir() != b.GetSubmitDir() && TaskFolderAround(a.GetSubmitDir()).Path != TaskFolderAround(b.GetSubmitDir()).Path
}
