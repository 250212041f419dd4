// SPDX-License-Identifier: Apache-2.0

// Package usage reads what a process has used of the machine: CPU time, memory
// and writes, as the operating system counts them.
//
// Every call reads the counters anew and blocks for no longer than a system call takes. Counters
// grow from the start of the process, so a difference of two readings is what happened between
// them. Values that a system does not report are zero.
package usage
