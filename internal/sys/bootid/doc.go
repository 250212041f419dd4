// SPDX-License-Identifier: Apache-2.0

// Package bootid identifies the running kernel: the id differs between machines and after each start of one,
// and the containers of a machine share it.
//
// [Read] asks the system at each call, does not block, and is safe for concurrent use.
package bootid
