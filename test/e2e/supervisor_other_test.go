// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package e2e

// killSupervisor: there is no way to tell one from a process that has its
// number now.
func (c *cluster) killSupervisor(string) {}
