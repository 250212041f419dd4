// SPDX-License-Identifier: Apache-2.0

package reuse

import "slices"

// JobsToAccept returns the last job with results whose inputs differ from those of a new one, and the
// jobs that had the same inputs as that. It returns none if a job has succeeded with the new inputs since.
// If a job has kept results of an earlier program with --keep-done, the jobs of that program are accepted too.
func JobsToAccept(earlier []*Job, verdicts []Verdict, changedWhileRunning func(*Job) bool) (ids []uint64) {
	for i, j := range earlier {
		isSame := verdicts[i].keepsAllResults() && verdicts[i].NodeChange == "" && !changedWhileRunning(j)
		switch {
		case isSame && j.Succeeded && !j.KeptDone:
			return ids
		case isSame || !j.HasResults || slices.Contains(ids, j.ID):
			continue
		}
		ids = append(ids, j.ID)
		for n, v := range Compare(j, earlier[i+1:]) {
			if older := earlier[i+1+n]; v.keepsAllResults() && !changedWhileRunning(older) && !j.pairsTasks() {
				ids = append(ids, older.ID)
			}
		}
		if !j.KeptDone {
			break
		}
	}
	return ids
}
