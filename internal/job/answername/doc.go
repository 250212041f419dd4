// SPDX-License-Identifier: Apache-2.0

// Package answername makes the short name by which a failure calls a kept answer, and by which a user forgets it.
//
// A name has the beginning of the request's digest, by which the store finds it, and that of a digest of the content.
// So it never stands for the answer that has replaced it, and it tells nothing of request or answer.
//
// All functions are pure, and safe for concurrent use.
package answername
