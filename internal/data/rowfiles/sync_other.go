// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package rowfiles

import "errors"

const canSyncFileSystem = false

func syncFileSystem(string) error { return errors.ErrUnsupported }
