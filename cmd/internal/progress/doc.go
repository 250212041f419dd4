// SPDX-License-Identifier: Apache-2.0

// Package progress follows a job to its end and shows its progress.
//
// The first failure of each kind is printed as it happens, with the end of its stderr: the reader of
// a long sweep wants the first traceback, not the thousandth.
//
// Follow blocks until the job is terminal or its context ends, which does not stop the job. What it
// shows beyond the counts (best point, failures, log lines) is fetched with a deadline of a second
// and left out when that fails: a slow call must not freeze the view.
//
// A flow is shown as the graph of its steps: see FlowPicture.
//
// Rates are those of the last half minute and leave out the points that were reused from an earlier
// job, which would make the estimate for a resumed sweep far too short.
//
// Time is passed to Live, Plain and Meter by the caller, so that tests need no
// clock. None of them is safe for concurrent use.
package progress
