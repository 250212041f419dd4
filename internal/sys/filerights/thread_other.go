// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package filerights

// callAsUser changes no ids: on this system tasks have the worker's user.
func callAsUser(_ *Rights, f func() error) error { return f() }
