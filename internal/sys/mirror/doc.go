// SPDX-License-Identifier: Apache-2.0

// Package mirror copies folders over a connection, and sends only the files that the receiver lacks.
//
// [Send] and [Receive] block until the copy is durable or has failed. Nobody may change the files meanwhile. Each file
// is replaced as a whole, and the next copy continues an interrupted one. Only regular files are copied.
package mirror
