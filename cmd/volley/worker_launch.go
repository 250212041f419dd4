// SPDX-License-Identifier: Apache-2.0

package main

// launchOptions are the flags with which a pool starts a worker.
type launchOptions struct {
	id string
}
