// SPDX-License-Identifier: Apache-2.0

// Package planner decides which results, rows and checkpoints a new job takes from earlier jobs of its
// project. It matches points and records; package reuse says whether an earlier job's inputs still count.
// Only the caller's own jobs are compared, since anybody can submit a job of any name. A change that concerns single
// tasks drops only their results (dropStale in stale_tasks.go).
//
// The decisions about whole jobs are lists of named rules in rules.go, each with rows in rules_test.go: which jobs are
// compared (sourceRules, projectRules), whether the newest is enough (newestJobRules), and whether a live one does the
// same work (joinRules).
//
// Planning grows with the number of points, so it runs in the caller's goroutine on copies from bounded
// views, and only a few plans run at a time. The state may change meanwhile: it checks the reused
// results again when it applies the submit. [Planner.Preview] stores nothing durable.
// [Planner.AddReuse] may write blobs, which are collected if no job comes to refer to them. Both
// complete the provenance in the spec that they are given.
//
// A result whose outputs are known to be gone is not reused. A store that does not answer proves nothing. Where tasks
// write the table, a record is reused only if ResultTable.inventory has its rows, or its part is stored. The others run
// again (findLostRows in table_rows.go).
//
// A job with another metric or more outputs reuses results too: their logs and files are read again, through
// [TaskReader] (rereadResults in reread.go). A plan then waits for nodes, and a submit for the upload of those outputs.
//
// # Trials
//
// With Provenance.by_content, a sweep also compares the jobs that have run one of its commands under another name or from other
// templates (findJobsWithSharedTrials in shared_trials.go). With accept alone, it does so within its name. Their trials are translated into points of the new
// job, and all that follows matches points as for any job. A job that shares no trial stays another program, so that what it
// has overwritten is noticed. Nothing about trials is stored, so the results of all releases are found.
//
// With by_content, a search begins with the trials in its space (beginSearch in search_start.go). An adaptive one gets them as drawn points.
// Workers compute the points of the others, so the plan replaces their sweep by one with start points, and keeps the user's in
// Sweep.as_written.
//
// A preview says what finished work the job repeats (findRepeatedWork in repeated_work.go). For that it may plan a sweep again.
//
// # Maps
//
// A map with Map.data is planned by the identity of each record (planRecords in map_planner.go). It refers to the rows
// that it reuses, so that these outlive the earlier jobs. Comparing many records takes seconds, so the plan of a
// preview is kept for the submit that follows, unless something that it depends on has changed.
//
// # Incremental crawls
//
// With Grow.incremental, a record whose row has "reuse": false is a list. It is not reused. Unless it is in the table, it
// is not in the new job either until a row adds it, so a cursor that has expired is never sent. A rerun of the same job
// still has it. The job begins with all other done records, listed or not (findUnlisted in growth_planner.go), since no
// result can be taken over once it runs. They count towards maxRecords. Those that are no longer listed end with an
// edit of the program, another map.over, or a job that reuses nothing.
//
// The lists are named in DataSet.refetched, for which package answerstore hands out no page of an earlier job. Rows of
// another program count for that too, so after an edit the lists reach the server while the items get kept pages.
// A record that has no row in any job is a list if the last plan took it for one, so a list that fails is still known
// when the older jobs are deleted. DataSet.refetched also says for how many lists package grower keeps room.
//
// # Metrics
//
// A metric that is applied afterwards is read from all attempts behind a result, also those of earlier jobs
// (findAttemptChain in attempt_chain.go).
package planner
