// SPDX-License-Identifier: Apache-2.0

// Package pacer chooses how many tasks of a job with a limit run at once, and says why a limit lies idle.
//
// A task that waits for a server needs little of the CPU that it reserves. So for a job with Resources.auto_cpu, a [Pacer]
// does what a user would do by hand: it lowers the reservation to what the tasks use, and sets a concurrency. Both are
// journaled (JobPace), and scheduler, quotas and scaler treat them like the job's own numbers. A job whose tasks use half a
// CPU or more is left alone.
//
// # Rounds
//
// Workers report loads twice a second. A round lasts until each process has finished a record and a call, so that a
// task which first downloads and then computes is not taken for an idle one. At its end the first of paceRules that
// applies chooses the number (rules.go). It grows fourfold while requests hardly wait for permits, up to what the
// limit's rate and the latency call for. It falls when many wait, since their clients would time out.
//
// A server that is slower than its limit only queues further requests. So each growth is judged by the time that a call
// then takes, and is taken back as far as it has not paid. The next try is smaller, and comes later each time.
//
// Under a limit with keys, requests that wait for one key say nothing of the others, so only that time counts. A crawl
// is different, since its sites take turns: its tasks wait only if no site lacks a slot (hasEnoughForSites in rules.go).
//
// # Idle limits
//
// For any job that takes permits, each look at the loads finds one cause that holds it back (idle_quota.go). If those
// other than the limit cover most of the run, the job gets a hint with the longest.
//
// A Pacer reads no clock and does no I/O. A new leader begins with the journaled numbers and measures anew.
package pacer
