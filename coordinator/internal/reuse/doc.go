// SPDX-License-Identifier: Apache-2.0

// Package reuse decides whether the results of an earlier job count for a new one, as far as Volley can tell. It is
// pure. The caller chooses the earlier jobs, and matches points and records. docs/reference/reuse.md says what users may expect.
//
// # The rules
//
// Each decision is a list of named [Rules], each with its reason. A rule only answers, and the function beside its
// list acts on the answer. [Compare] asks them in this order (judge in compare.go):
//
//	outputRules           Is a watched path one that the job has made? [FindOutputs] asks this beforehand.
//	leftOutRules          Does a path never count?
//	useRules              Can tasks have noticed that a named input differs?
//	programRules          Was a Python file run, so that its comments do not count?
//	packageRules          Does a changed package of an environment count?
//	reusedResultRules     Does a path cast doubt on the results that the earlier job has only reused?
//	evidenceRules         What tells the state of a path that the tasks have seen?
//	contentRules          Is it the present one, by the content?
//	timeRules             Is it, by the time of the last change?
//	writerRules           Who has changed it between two jobs?
//	historyRules          Is it, by the records of all jobs since?
//	scopeRules            Does a change concern all tasks?
//	goneOutputRules       Do tasks run again for an output that was removed?
//	formerPathRules       Is it a change that a path is no longer named?
//	extraFileRules        Does a changed file count that nothing names?
//	inPlaceRules          Has a path changed that tasks have used in place, and that nothing names?
//	settingRules          Does the job differ in more than files?
//	versionRules          Which parts of a Python function does the reason name?
//	factRules             Would tasks get what the nodes of the earlier job had?
//	overrideRules         Do the results count in spite of all that?
//	unnoticedChangeRules  May a client without provenance have reused stale results?
//
// Last, a result is stale if a later job has overwritten its file (markOverwritten in outputs.go).
//
// [CompareStored] asks the same rules about two jobs that have both been submitted, before their results are averaged.
//
// A new rule needs a row in rules_test.go, which fails without one.
//
// # Evidence
//
// What tasks were seen to read corrects the guesses of clients in both directions. Workers record it with package
// taskreads. Where that record has gaps, all that a client has found counts.
//
// Volley's own files and its Python package never count: see package ownfiles, and packageHistory for jobs of 0.3.0.
// Litter such as .DS_Store counts only if the job names it or a task has opened it: see package litter.
//
// All of that is about the submitter's machine. Workers report what they had with package nodefacts. Where a node had
// something else, factRules decide (compareNodes in node_judge.go).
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
// Data files in an environment of the project are written by libraries, for whichever job. Their change is no change
// if one of Job.EnvironmentUsers was running.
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
//
// Once the shards of a map have been formed again, its indexes mean other records. An N_TO_N dependency on it is then
// refused until it has run with --fresh. If a path of a map other than its records changed while the map waited for a
// dependency, all records run once more at the next change.
//
// A new metric for a task that has resumed is read from the logs or metric files of all attempts since the last one that
// started over, also in earlier jobs. If some are gone, the result stays, with a warning.
//
// # Cost
//
// No rule walks the inputs of a job. Package inputdiff lists those that differ, once for each distinct list. So a
// comparison grows with the earlier jobs, and for each with its watched paths and the files that have changed since.
package reuse
