// SPDX-License-Identifier: Apache-2.0

// Package eventbridge says what a rule of Amazon EventBridge, or a schedule of EventBridge Scheduler, does: which events
// match its pattern, and what its target gets.
//
// Unlike EventBridge, an input template escapes the values that it puts into JSON, so a job's reason cannot break a
// message or add to a request.
//
// It is pure, and a parsed [Rule] is safe for concurrent use.
package eventbridge
