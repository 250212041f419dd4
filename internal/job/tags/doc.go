// SPDX-License-Identifier: Apache-2.0

// Package tags has the rules for the tags of jobs, definitions, queues, pools and limits, which are those
// of AWS, and applies changes to them.
//
// Stored tags are sorted by key. No function writes to its arguments, so lists may be shared.
package tags
