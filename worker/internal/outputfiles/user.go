// SPDX-License-Identifier: Apache-2.0

package outputfiles

import "github.com/volley-batch/volley/internal/sys/filerights"

// User is the one that a task runs as. The zero value is the worker's own.
type User struct {
	UID, GID uint32
	Groups   []uint32
	// OfSlot says that other tasks of the job have other users.
	OfSlot bool
}

// Call calls f with the user's rights to files, or not at all if the worker cannot take them.
func (u User) Call(f func()) {
	_ = runAs(u, func() error {
		f()
		return nil
	})
}

// runAs calls f on a thread that has the ids of u, and no capabilities.
func runAs(u User, f func() error) error {
	return (&filerights.Rights{UID: u.UID, GID: u.GID, Groups: u.Groups}).Do(f)
}
