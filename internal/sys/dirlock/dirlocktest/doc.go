// SPDX-License-Identifier: Apache-2.0

// Package dirlocktest plays a process on another machine that has a dirlock, on a file system whose locks do not
// reach this machine.
//
// Nothing blocks. The heartbeat of [Hold] runs on a goroutine that ends with the test, and follows the virtual time
// of a synctest bubble.
package dirlocktest
