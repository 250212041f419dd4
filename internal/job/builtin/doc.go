// SPDX-License-Identifier: Apache-2.0

// Package builtin names what every cluster has from the start, without settings.
//
// Neither can be deleted. The names are stored in journals and written in job files, so they never change.
// The package imports no other of Volley: coordinator, worker, commands and the AWS Batch endpoint all use it.
package builtin

const (
	// Queue is the queue of a job that names none.
	Queue = "default"
	// Pool has all nodes. Tasks run in it unless their queue or their job names another.
	Pool = "volley"
	// MaxMachines is the maximum of a pool that has none of its own, and no list of hosts.
	MaxMachines = 10
	// StoreLabel is the label of a node whose store is a directory. Its value is the absolute path.
	// For the bucket of a pool, the value is its URL.
	StoreLabel = "volley.store"
	// CoordinatorStore is the value of StoreLabel for a node that uses the coordinator's store.
	CoordinatorStore = "coordinator"
)
