// SPDX-License-Identifier: Apache-2.0

// Package bill adds up what jobs use under limits, forecasts the rest, and puts both into words.
//
// A worker counts in memory, and sends the counts with its reports of results, so a job's bill is complete when its
// end is recorded. A report is spooled and may be repeated, also by a later process. The state counts it once, by its
// source and serial. A killed worker loses what it has counted in its last second.
//
// The bill says what was used. A budget must also count what is under way, so the permit authority keeps it: see
// coordinator/permit.
//
// An alarm is a finding that must not wait for the end of its job (alarms.go). Workers report one at once, commands show it
// while the job runs, and the coordinator stops a job whose rules make it an error (spendingGuard in coordinator/dispatch).
// A limit is on a bill from the first request for its permit, so a bill may have a limit whose counters are all 0.
//
// All functions are pure, accept nil for a bill, and change no argument unless they say so.
package bill
