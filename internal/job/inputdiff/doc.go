// SPDX-License-Identifier: Apache-2.0

// Package inputdiff finds the inputs in which earlier jobs differ from a new one, so that nobody else has to walk
// their lists. It is pure, and writes to no input.
//
// The coordinator's state lets jobs share their lists of inputs, or the messages in them. A shared list is compared
// once, and a shared message costs one comparison of pointers. The answers are the same without any sharing.
//
// Inputs are known by sharding.InputName. Nothing here is safe for concurrent use.
package inputdiff
