// SPDX-License-Identifier: Apache-2.0

// Package usagereport has what coordinator, command and console agree on about the daily totals: how a request names
// days and groupings, how rows are added up, and their CSV. The totals themselves are part of the coordinator's state.
//
// Everything here is pure. Days are those of UTC.
package usagereport
