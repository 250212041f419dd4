// SPDX-License-Identifier: Apache-2.0

// Package steppedclock lets a test set the wall clock of a program that imports it, without
// touching the clock of the machine. See buildtest.SteppedClock.
//
// The Go runtime reads all clocks through one pointer, to the kernel's clock_gettime in the
// vDSO. This package points it at a function that adds an offset to CLOCK_REALTIME, so that
// every library sees the step and the monotonic clock does not. To change package time instead
// would compile the standard library and all dependencies a second time.
//
// It works on linux/amd64 only.
package steppedclock
