// SPDX-License-Identifier: Apache-2.0

// Package firstgc puts off the first garbage collection of a program that imports it until its heap has 8 MiB.
//
// The libraries of volley allocate about 4 MiB while they are initialized, which is where the runtime begins to
// collect. That costs a short command a fifth of its CPU time, and frees nothing that it would use. Later
// collections come as usual, and a GOGC of the user is left alone.
package firstgc
