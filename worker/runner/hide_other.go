// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package runner

// Device nodes cannot be hidden on this system.
func nodeAt(string) (deviceNode, bool) { return deviceNode{}, false }
