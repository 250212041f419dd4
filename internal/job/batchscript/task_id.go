// SPDX-License-Identifier: Apache-2.0

package batchscript

// idRange is a range of numbers in which each job has a block for its tasks. Those of jobs themselves lie below it.
type idRange struct{ first, perJob uint64 }

var (
	// shortIDs stay below 2^31 for maxJobOfShortIDs jobs, because scripts use an id as a seed.
	shortIDs = idRange{first: 10_000_000, perJob: 10_000}
	// longIDs have room for every index.
	longIDs = idRange{first: 10_000_000_000, perJob: 10_000_000}
)

const maxJobOfShortIDs = 200_000

// shift gives neighbouring arrays other last digits, from which scripts and PyTorch Lightning make port numbers.
func (r idRange) shift(job uint64) uint64 { return (job - 1) * 1377 % r.perJob }

// TaskJobID returns the SLURM_JOB_ID of an array's task. Jobs count from 1.
func TaskJobID(job, index uint64) uint64 {
	r := longIDs
	if index < shortIDs.perJob && job <= maxJobOfShortIDs {
		r = shortIDs
	}
	return r.first + (job-1)*r.perJob + (index+r.shift(job))%r.perJob
}

// SplitTaskJobID undoes TaskJobID. It is not ok for an id that is too small to be a task's.
func SplitTaskJobID(id uint64) (job, index uint64, ok bool) {
	for _, r := range []idRange{longIDs, shortIDs} {
		if id >= r.first {
			job = (id-r.first)/r.perJob + 1
			return job, (id - r.shift(job)) % r.perJob, true
		}
	}
	return 0, 0, false
}
