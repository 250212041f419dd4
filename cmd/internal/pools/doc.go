// SPDX-License-Identifier: Apache-2.0

// Package pools reads the settings of a pool as users write them, and gets machines for the time of a run. It knows no
// command or terminal.
//
// A run calls [ParseTarget], [Run.Hold] before it opens .volley, [Prepare], and at its end [Run.Release] and
// [AwaitEnd]. Its pool is named after the settings and stays, without machines, until a run with others replaces it. So
// the same command finds the machines of a killed one, and two terminals share a maximum and a budget.
package pools
