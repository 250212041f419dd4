// SPDX-License-Identifier: Apache-2.0

package logs

import (
	"context"

	"golang.org/x/sys/unix"
)

// whyUnreadable says why this process cannot read a file. It is empty if it can, or if ctx ends first: a
// network file system may hang for good, and the session must not wait for it.
func whyUnreadable(ctx context.Context, path string) string {
	answer := make(chan error, 1)
	go func() { answer <- unix.Access(path, unix.R_OK) }()
	select {
	case err := <-answer:
		if err != nil {
			return err.Error()
		}
	case <-ctx.Done():
	}
	return ""
}
