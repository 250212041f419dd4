// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package runner

import (
	"errors"

	"golang.org/x/sys/unix"
)

var rlimitResources = map[string]int{
	"core": unix.RLIMIT_CORE, "cpu": unix.RLIMIT_CPU, "data": unix.RLIMIT_DATA, "fsize": unix.RLIMIT_FSIZE, "memlock": unix.RLIMIT_MEMLOCK,
	"nofile": unix.RLIMIT_NOFILE, "nproc": unix.RLIMIT_NPROC, "rss": unix.RLIMIT_RSS, "stack": unix.RLIMIT_STACK,
}

func ignoreChown() error { return errors.ErrUnsupported }
