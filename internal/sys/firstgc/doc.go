// SPDX-License-Identifier: Apache-2.0

// Package firstgc puts off the first garbage collection of a program that imports it until its heap has 16 MiB.
//
// The runtime begins to collect at 4 MiB. The libraries of volley allocate about that while they are initialized,
// and a command that opens .volley about 12 MiB. To collect costs such a command a fifth of its CPU time, and does not
// lower its peak of memory. Later collections come as usual, and a GOGC of the user is left alone.
package firstgc
