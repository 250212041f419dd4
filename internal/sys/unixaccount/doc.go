// SPDX-License-Identifier: Apache-2.0

// Package unixaccount finds the Unix accounts of people, and refuses those of the system.
//
// [Lookup] asks the programs getent and id, because a program without cgo cannot load the modules through which a
// machine knows the accounts of LDAP or SSSD. Without these programs it reads the machine's own files.
//
// Lookup blocks for at most ten seconds, and remembers nothing. All functions are safe for concurrent use.
package unixaccount
