// SPDX-License-Identifier: Apache-2.0

// Package builtin names what every cluster has from the start, without settings.
package builtin

const (
	// Queue is the queue of a job that names none.
	Queue = "default"
	// Pool has all nodes. Tasks run in it unless their queue or their job names another.
	Pool = "volley"
)
