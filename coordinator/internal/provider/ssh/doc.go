// SPDX-License-Identifier: Apache-2.0

// Package ssh is the provider that starts one worker on each of some hosts, with the user's own `ssh`.
//
// A worker outlives the session that started it. Another session holds its tunnel and reports its end, so
// List asks no host after the first time. Each tunnel ends in a new Unix socket, which the worker finds
// by a link: after a lost connection, sshd would hold a TCP port for hours.
//
// List leaves out a host that has never answered, except for adopted launches, and End gives up on one that does not.
// Its worker ends by itself without a tunnel, and the host is asked again until it answers. A launch whose host is out of
// reach for ten minutes counts as ended only if another host answers: otherwise this machine may be the one that is away.
package ssh
