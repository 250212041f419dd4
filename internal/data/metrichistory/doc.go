// SPDX-License-Identifier: Apache-2.0

// Package metrichistory keeps the metrics of a task step by step, and finds them in the lines that it prints.
//
// Each metric is thinned by itself, so one that is reported once an epoch stays whole beside one that is
// reported with each batch. Thinning drops values and never averages them. It keeps the lowest, the highest and the
// last ones, of which scores are made, and the values at the steps where the other metrics are lowest and highest, which
// are shown beside a score.
//
// A value replaces those at its step and after it. This one rule serves a progress bar that repeats a step, a
// task that goes back to a checkpoint, and an update that arrives twice.
//
// A task keeps its slot until its log is read, and a log may have a metric in each of ten million lines. So the search for
// a name uses no regular expression, and reads lines that differ only in digits once (mentionFinder in mention_finder.go).
// BenchmarkScanners measures it.
//
// Nothing here is safe for concurrent use.
package metrichistory
