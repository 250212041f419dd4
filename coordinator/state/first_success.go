// SPDX-License-Identifier: Apache-2.0

package state

import "github.com/volley-batch/volley/sharding"

// maxRetriesBehindUntried is how many retries wait for a first success. With more, the program is probably broken, and
// its failures should become final soon.
const maxRetriesBehindUntried = 3

// HasAnySuccess reports whether a job's program has succeeded for a task or record, here or in a job that it reuses.
func HasAnySuccess(j *Job) bool {
	if records := j.RecordCounts(); records != nil { // with `onError: skip` a task succeeds whatever its records do
		return records.GetDone()+records.GetReused() > 0
	}
	return j.succeeded > 0
}

// listGrantable returns the ready tasks from which the next grant is taken. With JobSpec.renews_answers, a retry would
// get the same answers as long as nothing has succeeded, so the first few let untried tasks go ahead.
func listGrantable(j *Job) *sharding.Set {
	ready := j.mayShare(j.ready)
	if !j.Spec.GetRenewsAnswers() || j.multiNode != nil {
		return ready
	}
	var retries sharding.Set
	for i := range ready.All() {
		if j.attemptOf(i) == 0 || retries.Len() > maxRetriesBehindUntried {
			break
		}
		retries.Add(i)
	}
	return withoutWaitingRetries(j, ready, &retries)
}

// ListGrantableInAnyOrder is listGrantable for a job whose tasks are not granted by index, so that its retries may be
// anywhere among the ready tasks. It is empty only if no task is ready, and must not be written to.
func ListGrantableInAnyOrder(j *Job) *sharding.Set {
	if !j.Spec.GetRenewsAnswers() || HasAnySuccess(j) {
		return j.ready
	}
	var retries sharding.Set
	for run := range j.ready.Ranges() {
		for i := run.First; i < run.End() && retries.Len() <= maxRetriesBehindUntried; i++ {
			if j.chunks[i>>chunkBits] == nil { // none of its tasks has run
				i |= chunkLen - 1
			} else if j.attemptOf(i) > 0 {
				retries.Add(i)
			}
		}
	}
	return withoutWaitingRetries(j, j.ready, &retries)
}

// withoutWaitingRetries returns ready, without its retries if they have to wait.
func withoutWaitingRetries(j *Job, ready, retries *sharding.Set) *sharding.Set {
	canPass := retries.Len() <= maxRetriesBehindUntried && retries.Len() < ready.Len()
	if retries.Empty() || !canPass || HasAnySuccess(j) {
		return ready
	}
	untried := ready.Clone()
	untried.Subtract(retries)
	return untried
}
