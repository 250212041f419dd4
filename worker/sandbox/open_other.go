// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package sandbox

import (
	"errors"
	"io/fs"
	"os"
)

// OpenForTask opens any regular file or directory: tasks have the worker's user.
func OpenForTask(_ *Options, path, _ string) (*os.File, error) {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() && !info.IsDir() {
		return nil, fs.ErrPermission
	}
	return os.Open(path)
}

// OpenInImage fails: images need Linux.
func OpenInImage(_, _ string) (*os.File, error) { return nil, errors.ErrUnsupported }
