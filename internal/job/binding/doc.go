// SPDX-License-Identifier: Apache-2.0

// Package binding fills in the late placeholders of a spec that was stored, as a step of a flow or by a schedule:
// {day}, the [Dates] that are computed from it, and {STEP.KEY}. It is pure.
//
// A stored spec has them as the job file does, with a format after a colon, and doubled braces for text. Only the
// names of the flow's steps make placeholders, so {args.rate} stays Python's. A parameter or column of the job wins
// over a late name. A map whose columns are not known yet therefore carries the values until [BindRest].
//
// A value is always text, as in package definition. In a path it is refused if it would be a wildcard or lead upwards.
//
// The operations in the name of a date apply from left to right (computeDate in dates.go). Package flow checks the days
// of steps against their schedule (CheckYear in internal/job/flow/year_checker.go).
package binding
