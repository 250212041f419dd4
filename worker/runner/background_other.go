// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package runner

// awaitBackground does nothing, since a task's other processes cannot be found here. A script of a job waits for them itself.
func awaitBackground(*Task) backgroundFailure { return backgroundFailure{} }
