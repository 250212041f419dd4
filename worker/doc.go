// SPDX-License-Identifier: Apache-2.0

// Package worker is the agent of a node: it takes leases from the coordinator,
// runs their tasks and reports how they ended.
//
//	a, err := worker.New(worker.Config{DataDir: dir, Dial: dial, Logger: log})
//	err = a.Run(ctx) // until ctx ends
//
// # Parts
//
// Package core has the rules: leases, reports, the Hello, when a task may start. The agent drives
// it. The flusher cuts what has happened into reports and spools them. The
// connector keeps one session with the coordinator: it receives and applies
// what comes; a writer beside it sends reports, then task output. Slots, one
// pinned goroutine each, run the tasks. They share one lock, held for a
// fraction of a microsecond per task: a slot that has finished records the
// result in the columns of the next report and takes its next index in the
// same critical section, so the steady path has no goroutine switch and no
// allocation per task.
//
// # Promises
//
//  1. Those of package core. Reports are repeated until they are acknowledged also by
//     the next process with the same data directory.
//  2. Results outlive this process: they are in the spool before they are
//     sent. Nothing is synced to the disk, so they do not outlive the machine
//     (see package spool). Task output is findable before its result is sent.
//  3. Neither the capacity of the node nor the parallel number of a lease is
//     exceeded, whatever was granted. Among leases, priority goes first, then
//     the smaller lease number; within a lease, the smaller index. A lease
//     whose task does not fit keeps what it needs from those behind it.
//  4. Without a coordinator what runs goes on: the worker cannot tell the death of the
//     coordinator, which its tasks must outlive, from being cut off itself. Nothing is
//     started any more when others may have been given it: see package core. A task that
//     was given to another worker may run on here until this worker is back. Then it is
//     killed without its grace, and its result is refused. VOLLEY_LEASE is larger in the
//     repetition, so a service that both write to can refuse the older one.
//  5. A clean end stops all tasks. With Config.Supervisor processes outlive the
//     agent otherwise: the next one of the directory holds what runs, in its
//     first Hello, and reports what has ended meanwhile; indexes that had not
//     started are the coordinator's again. Ends go from the supervisor to the
//     spool before it forgets them, so each is reported once, whatever of the
//     two dies. What tasks say about themselves is kept with the end before it
//     is cleared away. When the supervisor dies its tasks are told as
//     preempted, and another one is started.
//  6. Without a supervisor the kernel kills the first process of each task when
//     this one is killed (on Linux, by the parent-death signal), and New of the
//     next process whatever else has this one's VOLLEY_WORKER in its
//     environment, before Run connects: see home.markRunning. It waits at most two
//     seconds for that, and only after an unclean end. The next process holds
//     no leases but the results in its spool.
//
// # Timeouts
//
// The worker counts them: it knows when the process has started, and needs no message
// to end it. The coordinator watches workers, not attempts.
//
// # What a task sees
//
// Its environment is a clean base (PATH, HOME, LANG, LC_ALL, TZ, USER, LOGNAME,
// TMPDIR of the worker, or see [Config.UseBaseEnvOfJobs]), the job's own variables,
// and the names VOLLEY_* and AWS_BATCH_*; a variable of more than 96 KiB is left out, since
// it would keep the process from starting. Its working directory is the job's, or one of
// its own below the data directory, see package workdir, which is removed when the task leaves
// nothing in it. Inputs as they were, the file of records, and a results.json that
// was recorded and has no company do not count as left.
//
// What the task says in results.json (in a working directory that tasks share:
// only of jobs with one task) or on VOLLEY_SOCKET becomes its output, at most
// 64 KiB; invalid or larger, it is left out and the reason says so. The outcome
// is that of the process alone, and of its devices.
//
// Of each of its two streams Config.MaxOutputBytes are kept: the beginning and the end
// of a longer one, with a line between them that says what is left out. The task runs on.
//
// With Config.OutputStore the output of tasks is copied into the store as well: see package logs. A
// worker that leaves waits half a minute at most for the last copy.
//
// # Fused processes
//
// With shard.target_ms one process gets successive indexes. All of them get
// its outcome, and an equal share of its time; its output object and metric go
// with the first. When it fails and the job would not try again, the worker
// runs the halves, their halves, and so on, before it reports, until the
// records that fail alone are found: at most 2·log2(k) processes for each.
// Otherwise the coordinator repeats the indexes, and repeated ones run alone. When
// the agent is replaced meanwhile, the whole process is run again.
//
// # Checkpoints
//
// Package saver restores the checkpoint directory of a task before its process starts, and saves it
// while it runs. What a killed worker has left unsaved is saved by the next process of its data
// directory. Its first Hello says that these tasks run, and they are handed back when all is stored:
// queued again at once, their next attempts would begin without it and fence it off.
//
// # Devices
//
// With Config.Devices the worker knows its GPUs, and a task starts when those of its lease have room:
// see package devices. Package tasksample tells the coordinator what running tasks use.
//
// # Ranks of multi-node jobs
//
// A lease of a multi-node job starts all of its ranks at once: they take slots, prepare
// themselves and wait there. The worker says when all are ready, and starts them at
// the coordinator's word, once; both are said again in every session. A rank that is
// taken back before the start is returned, not killed.
//
// Ranks start programs beside those of other nodes, with Config.Peer: see package peer. That needs
// the secret of the start, which only the workers of the attempt have. The names of nodes that
// ranks are told are those of no machine: `volley rsh` stands in for ssh.
//
// # Limits
//
// A task of a job with limits starts with a permit under all of them (see package
// limit), asked for when the node could run it. Meanwhile its lease keeps nothing of the
// node; 50 ms before the time of the permit the task takes its place, and starts on the
// moment. A permit that comes when nothing is free is given back after that time. One
// that is refused for good fails the tasks that wait, as not started.
//
// Where a limit has a concurrency, the permit is held until the attempt has ended, and
// its token is in VOLLEY_LIMIT_TOKEN_NAME ('-' in the name is '_'). The agent renews it,
// also the next one of the directory for tasks that outlive theirs. What cannot be
// renewed in time is lost: the task is killed before others have its place, without its
// grace, and reported as preempted.
//
// # Gossip
//
// With Config.Gossip the worker is a member of its cluster's gossip once it has
// keys, which come with its session. It says what it is and does, learns where
// coordinators are (Coordinators, for Dial), and asks the coordinator of its
// session for a sign of life when gossip doubts it. Nothing else follows from
// what it hears.
//
// # Effect on the process
//
// The first Agent that runs processes raises GOMAXPROCS by one, unless the
// environment sets it: see spareProc.
//
// # Blocking
//
// Run and Drain block as their comments say; nothing else does but on the
// disk. Config.Logger and Executor are called from many goroutines.
package worker
