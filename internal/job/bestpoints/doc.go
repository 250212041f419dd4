// SPDX-License-Identifier: Apache-2.0

// Package bestpoints gives a sweep the best points of another, its source. It is pure.
//
// The source may not have run yet when the sweep is loaded. So the sweep first gets [Examples] from the space of the
// source. With them its placeholders are checked and its files are found as in any sweep. When the source has ended,
// a [Chooser] replaces the cells, and keeps the columns.
//
// A point is taken without the parameters that the source averages over, and without those that the sweep gives
// values itself. Points that are equal then count as one. Values come from the space of the source and not from
// the JSON of its results, which does not tell 007 from "007".
package bestpoints
