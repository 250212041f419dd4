// SPDX-License-Identifier: Apache-2.0

package runner

// LeaveCPU does nothing.
//
// Deprecated: The thread of a [Slot] may always use all CPUs.
func LeaveCPU() {}
