// SPDX-License-Identifier: Apache-2.0

// Package agree tests the real coordinator and worker together, over connections that break at every
// moment, and compares what was executed with what was recorded. Neither may import the other, so the
// tests have their own package.
//
// Everything random follows from a seed, but for what the scheduler of the
// operating system adds. A failure prints the command that runs the seed again
// and the last messages.
package agree
