// SPDX-License-Identifier: Apache-2.0

// Package jobchecks finds what none of a job's tasks has done, such as reporting its metric. It
// needs only the public API, of any version, so commands and the console add the same warnings to the coordinator's.
//
// [Run] blocks on a few bounded calls. A check whose call fails finds nothing.
package jobchecks
