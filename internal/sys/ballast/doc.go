// SPDX-License-Identifier: Apache-2.0

// Package ballast makes garbage collections rarer while a process with a small heap is busy.
//
// The runtime has no setting for a least size of the heap (Go 1.26, go.dev/doc/gc-guide, "GOGC"). A [Ballast] is
// never written to, but counts as live, so as much garbage again may pile up before a collection.
package ballast
