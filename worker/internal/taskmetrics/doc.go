// SPDX-License-Identifier: Apache-2.0

// Package taskmetrics follows the metrics of running tasks: those that they write to their sockets, those that
// metric.pattern finds in their logs, and, for a task that does not write the job's metric to its socket, those in
// its metric files. With metric.printed, the metric's name is searched in the log for as long as no other source has it.
//
// A history leaves the worker on two ways. New values go to the leader's memory (package livehistory), for views and
// stop rules (package earlystop); a new session gets all again. What must outlive the node goes with the worker's
// reports: the values up to each checkpoint, and the thinned history at the end of the attempt, which the coordinator
// moves to a blob.
//
// Logs are read from their files, so a slow pattern never holds a task up, and the next agent of an adopted task
// finds the same values. What is left when the process has ended is read before the task ends. An interruption does not
// wait for that: the attempt then counts as stopped, since its score is unknown.
//
// A single value without a step makes no history, unless the job has `stop` or `checkpoint`. An attempt that does not
// resume begins a new one. A pattern sees no line that maxOutput has dropped, ignores colours, and takes a carriage return
// for the end of a line. Its last values become results, unless results.json has the same names.
package taskmetrics
