// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package output

// punchHoles does nothing here: the space of removed attempts is freed with their segment.
func punchHoles(string, []entry) {}
