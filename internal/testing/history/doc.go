// SPDX-License-Identifier: Apache-2.0

// Package history records the calls of clients with their responses, and checks that they are
// linearizable.
//
// The simulator and the tests with real processes use the same model, so that
// both hold the client API to the same promise: every answer fits to an order of
// the calls in which each takes effect at one moment between its begin and its
// end. The check is porcupine's, see https://github.com/anishathalye/porcupine.
//
// # Recording
//
// A test calls one of the methods of a Recorder just before a call and one of the
// methods of the Call just after it:
//
//	call := h.Submit(client, key, size)
//	job, err := c.SubmitJob(ctx, req)
//	switch {
//	case err == nil:
//		call.Submitted(job.GetId())
//	case refused(err): // has certainly done nothing: no room, bad argument
//		call.Refused()
//	} // else nothing: it is not known whether it has happened, or will
//
// A call that was not finished has an unknown outcome: it may take effect at any
// time after its begin, or never. A repetition with the same key is a call of its
// own. Methods may be called by many goroutines; they do not block. Order is by a
// counter, not by a clock.
//
// # The model
//
// A key names one job. Jobs do not touch each other, so each key is judged alone,
// and a list is one question for each key. In the model of a job,
//
//   - a submit makes it, and the second one with its key finds the same job,
//   - counts of succeeded and failed tasks do not go back, unless a rerun says
//     so, and stay as they are when the job has ended,
//   - a job that is cancelled stays cancelled, shows it, or had ended before,
//   - no response shows a job or a cancellation that nobody requested,
//   - it does not vanish, unless Options.Forgets allows it after its end.
//
// Jobs make progress between calls, so a model state is a lower bound on progress. A separate check
// makes sure that no two keys share a job.
package history
