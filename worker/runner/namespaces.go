// SPDX-License-Identifier: Apache-2.0

package runner

import "errors"

// Namespaces are those that a new process joins between fork and exec. A thread of the worker cannot
// join a user namespace, but its child can, even while it shares the worker's memory (setns(2)).
type Namespaces struct {
	// User and Mount are descriptors. The user namespace must belong to the worker's user.
	User, Mount int
	// DropCapabilities are removed from the bounding set, which is full again in a user namespace.
	DropCapabilities []uintptr
}

// ErrNoNamespaces says that this machine, or these attributes of a process, do not allow [StartInNamespaces].
var ErrNoNamespaces = errors.New("a process cannot be started in other namespaces")
