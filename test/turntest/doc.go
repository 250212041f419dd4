// SPDX-License-Identifier: Apache-2.0

// Package turntest compares the speed of programs that each fill the machine.
//
// The speed of a shared machine drifts by a fifth within seconds, so two runs one after the other cannot show a
// difference of a tenth. Here the programs take short turns, and the processes of the others are stopped meanwhile.
// Then the machine is as fast for one as for the other.
//
// A timer goes on while its process is stopped. So what a program waits for by the clock must be over within its
// first turn, or it would seem to cost nothing.
package turntest
