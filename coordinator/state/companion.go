// SPDX-License-Identifier: Apache-2.0

package state

import (
	"cmp"
	"encoding/json"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/job/builtin"
	"github.com/volley-batch/volley/internal/text/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	recordsCompanion = volleyv1.CompanionKind_COMPANION_KIND_RECORDS
	tableCompanion   = volleyv1.CompanionKind_COMPANION_KIND_TABLE
	// companionAttempts is for companions that are killed. One that gives up exits with 1, and is not retried.
	companionAttempts = 3
)

// companionSpec returns the spec of a companion of j. It has no image, since its paths are those of the node.
// Journals are replayed with this function, so its result must not change for a released kind.
func companionSpec(j *Job, kind volleyv1.CompanionKind) *volleyv1.JobSpec {
	of := j.Spec
	spec := &volleyv1.JobSpec{
		Name:      "companion of job " + j.IDString(), // no user's job has such a name
		Companion: &volleyv1.Companion{Job: j.ID, Kind: kind, ForParts: of.GetResults().GetWrittenByTasks()},
		Command:   []string{"volley", "companion", strconv.Itoa(int(kind)), j.IDString()},
		Queue:     of.GetQueue(), Group: of.GetGroup(), Placement: of.GetPlacement(), SubmitDir: of.GetSubmitDir(),
		Secrets: of.GetSecrets(), BaseEnv: of.GetBaseEnv(), LoginEnv: of.GetLoginEnv() || of.GetAutoLoginEnv(),
		UsesWorkerCredentials: of.GetUsesWorkerCredentials(),
		// Volley's own variables route requests through limits.
		Env: slices.DeleteFunc(slices.Clone(of.GetEnv()), func(e *volleyv1.EnvVar) bool { return strings.HasPrefix(e.GetName(), "VOLLEY_") }),
		Retry: &volleyv1.Retry{
			Attempts: companionAttempts,
			Rules:    []*volleyv1.RetryRule{{OnExitCode: "1", Action: volleyv1.RetryAction_RETRY_ACTION_EXIT}},
		},
	}
	spec.Companion.ProbesNode = kind == recordsCompanion && of.GetDeferred().GetProbe() != nil
	spec.Companion.ChoosesPoints = kind == recordsCompanion && of.GetDeferred().GetBestPoints() > 0
	if len(of.GetBaseEnv()) > 0 && of.GetPlacement().GetPool() != "" && !spec.Companion.GetProbesNode() { // its paths are on the machine of .volley
		spec.Queue, spec.Placement = builtin.Queue, nil
	}
	if kind == tableCompanion {
		spec.Companion.Paths = append([]string{of.GetResults().GetTo()}, pathsOfFileFolders(of)...)
		spec.Companion.ForFiles = len(of.GetResults().GetFileFolders()) > 0
	} else {
		spec.Companion.Paths = pathsOfRecords(of)
	}
	return spec
}

// pathsOfFileFolders returns results.files for Companion.paths.
func pathsOfFileFolders(spec *volleyv1.JobSpec) (paths []string) {
	for _, folder := range spec.GetResults().GetFileFolders() {
		if !path.IsAbs(folder) && !strings.HasPrefix(folder, "s3://") {
			folder = path.Join(spec.GetSubmitDir(), folder)
		}
		paths = append(paths, folder)
	}
	return paths
}

// needsTableWriter reports whether a job has something for JobSpec.results. Until then it costs no process, and the
// table of an earlier job stays.
func needsTableWriter(j *Job) bool {
	if j.Spec.GetResults().GetWrittenByTasks() { // a task that has skipped all its records must not cost the table
		return j.records != nil && j.records.doneCount+j.records.reusedCount > 0
	}
	return j.Spec.GetResults() != nil && (j.succeeded > 0 || j.records != nil && j.records.doneCount > 0)
}

// companionFailure says why a companion has failed: the "error" that it has reported, or else how it ended.
func companionFailure(c *Job) string {
	var reported struct{ Error string }
	block, r := c.recordOf(0)
	if block != nil && block.output != nil {
		_ = json.Unmarshal(block.output[0], &reported) // it may have reported nothing
	}
	ending := why.Full(nil, c.reasons[r.reason].detail, c.statusReason())
	if c.cancel {
		ending = c.cancelReason
	}
	if c.Spec.GetCompanion().GetKind() == tableCompanion {
		return "The table of results is incomplete: " + cmp.Or(reported.Error, ending)
	}
	return cmp.Or(reported.Error, ending)
}
