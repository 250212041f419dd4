// SPDX-License-Identifier: Apache-2.0

// Package firstgc puts off the first garbage collection of a program that imports it until its heap has 32 MiB.
//
// The runtime begins to collect at 4 MiB. The libraries of volley allocate about that while they are initialized,
// and a command that opens .volley about 12 MiB, or 20 with a large project or a long history. To collect costs such a
// command up to a fifth of its CPU time, and hardly lowers its peak of memory. Later collections come as usual, and a GOGC of the user is left alone.
package firstgc
