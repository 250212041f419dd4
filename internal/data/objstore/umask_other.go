// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package objstore

// callWithoutUmask keeps the umask: on this system a new file has the group of its folder even without the setgid bit.
func callWithoutUmask(f func() error) error { return f() }
