// SPDX-License-Identifier: Apache-2.0

// Package reuse decides whether all that the tasks of an earlier job could have read is as it was:
// files, watched paths and the results of dependencies. It is pure. The caller compares commands and
// matches points.
//
// What tasks were seen to read corrects the guesses of clients in both directions (readsJudge in reads_judge.go).
// Workers record it with package taskreads. Where that record has gaps, all that a client has found counts.
//
// Volley's own files and its Python package never count: see package ownfiles, and packageHistory for jobs of 0.3.0.
//
// All of that is about the submitter's machine. Workers report what they had with package nodefacts. Where a node had
// something else, nodeJudge decides (compareNodes in node_judge.go).
//
// Nobody traces what tasks write. Clients record the state of each path at the submit, the coordinator
// knows when each job ran, and a change is explained by its time:
//
//   - before the job began: its tasks have read the new state;
//   - while it ran: the job's own writing if the path had no files before, or is named as a place to
//     write. Otherwise it may be the user's edit, and counts as a change;
//   - after it ended: a change.
//
// The paths of all steps of a flow are recorded when the flow is loaded. What a step before the job has written since
// was there when the job began; what any other step has written counts like the job's own writing.
//
// Times also judge the jobs of clients that recorded nothing. They need the clocks of coordinator and
// file server to agree; where they do not, a job's own writing counts as a change.
//
// The results of a dependency are identified by the tasks that produce them. A task that has yet to
// run gives a new result, so the submit already knows what would be reused once the dependency has
// ended, and N_TO_N tasks need not wait for its end. A dependency that has made the records of a map does
// not count by itself: the records do, and the watched paths, if both jobs saw them after its end.
//
// The records of a scheduled map may belong to its day. Those of another day are then not reused, however equal they
// look (HasOtherDaysRecords in days.go).
package reuse
