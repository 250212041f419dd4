// SPDX-License-Identifier: Apache-2.0

// Package timelimit has the request on VOLLEY_SOCKET by which a task asks for its time limit, and the answer.
//
// `volley update` may change the limit at any moment, so a task that acts before its end asks again now and then. The
// request does not count as a sign of progress. [Ask] blocks until the worker has answered, or its context ends.
package timelimit
