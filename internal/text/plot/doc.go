// SPDX-License-Identifier: Apache-2.0

// Package plot draws the trials of a sweep as one SVG picture: their curves, the metric by each parameter, and
// parallel coordinates. A trial has the same colour in all of them, by its rank, so that one diverged trial does
// not make all others look alike.
//
// [WriteMeanCurves] and [WriteErrorBars] draw groups of tasks for a paper, with a colour for each group or job.
//
// A picture has no script, style sheet or font of its own, so that papers and converters take it as it is.
//
// [InlineCurves], [InlineParams], [InlineMeanCurves], [InlineSteps] and [InlineTime] draw single charts for a web page instead.
// Those fill any box without scaling their text, have their labels outside of it, and take all colours from the page's CSS
// classes. The scales of a sweep leave out trials that have diverged, and a value beyond one is a triangle at its edge.
//
// All names and values are escaped.
package plot
