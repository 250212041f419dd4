// SPDX-License-Identifier: Apache-2.0

// Package porttest gives tests addresses of loopback that are theirs for as long
// as they run, whether anybody listens there or not.
//
// A port that the kernel picks (":0") is free again as soon as its listener is closed, and the next
// listener, or the next outgoing connection, of any process may get it. A test whose server listens a
// moment later finds it taken; a test that stops a server for a while, and starts it again or has its
// peers look for it, meets the server of another test in its place. On a quiet machine that never
// happens. Ports from here lie below those that the kernel picks, and are given to one test at a time:
// a process claims a block of ports by listening on its first one, so the block is freed when the
// process dies.
package porttest
