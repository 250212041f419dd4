// SPDX-License-Identifier: Apache-2.0

// Package handout tells a request that is repeated from one that is meant to get another answer.
//
// A program that samples a model sends the same request many times, and each must get an answer of its own. A record
// that is tried again sends the same request too, and must get the answer that was bought for it. A request does not
// say for which record it is. So each is noted with all records that its process held at the time, and with an id that
// changes whenever a record is handed out again.
//
// Records that a process holds together cannot be told apart. If they send identical requests and only one of them is
// tried again, it may get the answer of another.
package handout
