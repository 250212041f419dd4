// SPDX-License-Identifier: Apache-2.0

package executor

// preloadList is the input with which volley.sweep of the Python package names the modules that its tasks import
// before they fork. A key of the job file would count for reuse, and older coordinators would refuse it.
const preloadList = ".volley-function/preload"

// standbyKey returns the runner.Spec.StandbyKey of a task.
func standbyKey(t *Task) string {
	if t.Prepared.space == nil || t.Size == 1 || !t.Prepared.hasInput(preloadList) {
		return ""
	}
	return t.JobID
}
