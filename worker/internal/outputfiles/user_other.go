// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package outputfiles

// runAs calls f: without a sandbox, tasks have the worker's user.
func runAs(_ User, f func() error) error { return f() }
