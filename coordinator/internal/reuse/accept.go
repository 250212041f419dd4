// SPDX-License-Identifier: Apache-2.0

package reuse

// JobsToAccept returns the last job with results whose inputs differ from those of a new one, and the
// jobs that had the same inputs as that. It returns none if a job has succeeded with the new inputs since.
func JobsToAccept(earlier []*Job, verdicts []Verdict, changedWhileRunning func(*Job) bool) []uint64 {
	for i, j := range earlier {
		isSame := verdicts[i].keepsAllResults() && verdicts[i].NodeChange == "" && !changedWhileRunning(j)
		switch {
		case isSame && j.Succeeded:
			return nil
		case isSame || !j.HasResults:
			continue
		}
		ids := []uint64{j.ID}
		for n, v := range Compare(j, earlier[i+1:]) {
			if older := earlier[i+1+n]; v.keepsAllResults() && !changedWhileRunning(older) && !j.pairsTasks() {
				ids = append(ids, older.ID)
			}
		}
		return ids
	}
	return nil
}
