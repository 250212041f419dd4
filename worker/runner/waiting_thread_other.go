// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package runner

// currentThreadID is 0 here, where threads have no sandboxes of their own.
func currentThreadID() int { return 0 }

func wakeThread(int) {}
