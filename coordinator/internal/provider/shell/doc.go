// SPDX-License-Identifier: Apache-2.0

// Package shell has what the providers share that run programs and write shell scripts.
package shell
