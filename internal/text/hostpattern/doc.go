// SPDX-License-Identifier: Apache-2.0

// Package hostpattern reads and matches the hosts of a job's key `proxy`.
//
// A pattern is a host, which stands for all its ports, a host with one port, or [Any]. Each has one spelling, so
// patterns are compared as text. No name is ever resolved.
package hostpattern
