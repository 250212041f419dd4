// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package supervisor

import "fmt"

// maxDir leaves room for the name of the socket in its address.
const maxDir = 94

// shortSocketDir cannot shorten a path here, and fails if it is too long.
func shortSocketDir(dir string) (short string, release func(), err error) {
	if len(dir) > maxDir {
		return "", nil, fmt.Errorf("the path %s is too long for a unix socket; name a shorter data directory", dir)
	}
	return dir, func() {}, nil
}
