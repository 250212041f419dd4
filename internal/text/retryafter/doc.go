// SPDX-License-Identifier: Apache-2.0

// Package retryafter reads how long an HTTP server asks its clients to pause.
//
// It never blocks and reads no clock: the caller gives the time, and does the waiting. The caller also gives a
// limit, since a mistaken header could stop it for days. It is safe for concurrent use.
package retryafter
