// SPDX-License-Identifier: Apache-2.0

// Package visit is what a client asks of `volley` on a task's node, where it has started that program with the
// user's own login. No worker takes part, so a visit also works after the worker has ended.
//
// The program on the node may be older than the client: add fields to [Request], and change none.
package visit
