// SPDX-License-Identifier: Apache-2.0

// Package worker is the agent of a node: it takes leases from the coordinator, runs their tasks and
// reports how they ended. Package core has the rules, and package executor runs a task.
//
// # Locks
//
// The parts of an [Agent] share one lock, stateLock, which is held for a fraction of a microsecond per
// task. A slot records its result in the columns of the next report and takes its next index in one
// critical section, so the steady path has no goroutine switch and no allocation per task. The order of
// locks is reporter.flushMu, the state lock, the lock of a task.
//
// # Promises
//
//  1. Those of package core. Reports are repeated until they are acknowledged, also by the next
//     process with the same data directory.
//  2. Results outlive this process: they are in the spool before they are sent. Nothing is synced to
//     the disk, so they do not outlive the machine (see package spool). A task's output can be found
//     before its result is sent.
//  3. Neither the node's capacity nor a lease's parallelism is exceeded, whatever was granted. Leases
//     are served by priority, then by the smaller lease number; within a lease, the smaller index
//     comes first. A lease whose task does not fit reserves what it needs against those behind it.
//     A task goes to a slot with a warm program of its job if there is one. An idle warm program is
//     gone before a task starts that needs its resources. The tasks that one warm program has open share
//     the resources of one, until the last has ended: see overlap.
//  4. Without a coordinator, running tasks continue: the worker cannot tell the coordinator's death,
//     which its tasks must survive, from being cut off itself. No task starts once other workers may
//     have been given it; see package core. A task that was given to another worker may keep running
//     here until this worker reconnects. It is then killed without its grace period, and its result is
//     refused. VOLLEY_LEASE is larger in the new attempt, so a service that both write to can refuse
//     the older one.
//  5. A clean exit stops all tasks. With Config.Supervisor, tasks survive any other end of the agent:
//     the next agent of the directory lists the running ones in its first Hello and reports those that
//     have ended meanwhile. Indexes that had not started go back to the coordinator. An exit is in the
//     spool before the supervisor forgets it, so it is reported once, whichever of the two dies. What a
//     task reports about itself is saved with its exit before its files are removed. If the supervisor
//     dies, its tasks are reported as preempted and a new one is started.
//  6. Without a supervisor, the kernel kills the first process of each task when the agent is killed
//     (on Linux, with the parent-death signal). New in the next process kills everything else that has
//     this agent's VOLLEY_WORKER in its environment, before Run connects. That takes at most two
//     seconds, and happens only after a crash. The next process holds no leases, only the results in
//     its spool.
//
// # A new leader
//
// A coordinator that does not lead answers with the address of the one that does (noteLeaderRedirect in
// client/finder.go), and the worker connects there (connectLoop in connector.go). Gossip makes it look sooner
// (handleGossipEvent in gossiper.go).
//
// # A broken node
//
// The worker closes its node by asking for a drain that names the fault (nodeFaults in faults.go). No error of a task is
// evidence, since a job can cause nearly any. After a failure to start, the slot tries a start that has nothing of the job
// (TrialStart in executor/trial_start.go), and repeats that until it works. The next process knows no fault, and finds
// it again at the price of a free attempt.
//
// # Timeouts
//
// The worker enforces them: it knows when a process started, and needs no message to end it. The
// coordinator watches workers, not attempts. When it changes the timeout of a job, the processes that run follow
// (applyTimeouts in job.go).
//
// # What a task sees
//
// Of the worker's environment it gets only PATH, HOME, LANG, LC_ALL, TZ, USER, LOGNAME, TMPDIR and VOLLEY_BINARY, and those
// that VOLLEY_TASK_ENV names; see also
// [Config.UseBaseEnvOfJobs]. A parameter of more than 96 KiB or with a zero byte gets no variable, since
// that would keep the process from starting. Its working directory is the job's, or its own below the data
// directory (see package workdir), which is removed if the task leaves nothing in it. Unchanged inputs, the
// file of records, and a recorded results.json with nothing beside it do not count.
//
// What the task writes to results.json or to VOLLEY_SOCKET becomes its output, at most 64 KiB. In a shared
// working directory, VOLLEY_RESULTS_JSON names a file of the task's own. Invalid or larger output is left
// out, and the reason says so. The outcome depends only on the process, its devices and `outputs`. A leaving worker
// waits at most half a minute to copy what tasks have printed to Config.OutputStore.
//
// # Warnings
//
// A result has its warnings as findings, at most three of a kind. The kinds that releases have put into the attempt's
// reason are there too, as sentences, because retry rules match it. A new kind leaves the reason alone.
//
// # Fused processes
//
// With shard.target_ms, one process gets consecutive indexes, as many as sharding.Fuser says. All get its outcome and an equal
// share of its time; its output object and metric go to the first, and the coordinator
// finds the others by their equal shares. If it fails and the job would not
// retry, the worker bisects it before it reports, until it has found the records that fail on their own:
// at most 2·log2(k) processes for each. Otherwise the coordinator retries the indexes, and each runs
// alone. If the agent is replaced during the bisection, the whole process runs again.
//
// # Records of maps
//
// What a task says about its records goes into the reports of its lease, at most about 1 MiB in each. A task
// waits while 8 MiB of that are not in the spool, or 16 MiB are unacknowledged in a session. What a killed
// worker had only written ahead is put into the spool by the next one. Its first Hello holds these tasks, so
// that the records count, and then they are reported as preempted.
//
// # Checkpoints
//
// What a killed worker left unsaved is saved by the next process of its data directory. Its first Hello
// lists these tasks as running, and they are handed back when everything is stored. If they were queued
// again at once, their next attempts would start without that checkpoint and fence it off.
//
// # Ranks of multi-node jobs
//
// A lease of a multi-node job starts all its ranks at once: they take slots, prepare, and wait there. The
// worker reports when all are ready, and starts them once, when the coordinator says so. Both states are
// reported again in every session. A rank that is revoked before the start is handed back, not killed.
//
// # Limits
//
// A task of a job with limits starts with a permit under all of them (see package limit), which is
// requested when the node could run it. Meanwhile its lease reserves no capacity. The task gets its slot
// 50 ms before the time of the permit, and starts on time. A permit that arrives when the node is full is
// given back after that time. A permanent refusal fails the waiting tasks as not started.
//
// Under a concurrency limit, the permit is held until the attempt has ended, and its token is in
// VOLLEY_LIMIT_TOKEN_NAME (with '_' for '-' in the name). The agent renews it, as does the next agent for
// tasks that it adopts. A permit that cannot be renewed in time is lost: the task is killed without its
// grace period before another gets the permit, and is reported as preempted.
//
// The loadReporter tells the coordinator what such tasks use. If that answers with a TaskSize, the job's tasks reserve
// that from then on, also those that run (resizeTasks in scheduler.go).
//
// # Tasks that wait
//
// The waitWatcher asks each task for what it waits (checkTasks in waitwatcher.go), reports that, and lends its CPU to
// others. That is the one exception to promise 3: a task goes on as soon as its wait ends, and then nothing starts
// until there is room again. A task of a crawl that needs a paused site is given back to the coordinator instead
// (holdBack in executor/postponer.go).
//
// A task that lends its CPU keeps its memory, and its place under concurrency and quotas. Tasks with GPUs, exclusive
// tasks and ranks lend nothing, and lendersPerCPU bounds the others. The wait is part of the task's duration, on which
// later estimates rest. A restart or reload of the worker breaks a request that waits, so the client or the job must
// retry. No room is kept for a task that waits for a budget before its start, unless it needs GPUs or a whole node.
//
// # Effect on the process
//
// The first Agent that runs processes raises GOMAXPROCS by one, unless the environment sets it; see
// addSpareProc in package executor. While a warm program runs, the heap holds 32 MiB more garbage; see package ballast.
//
// # Blocking
//
// Methods block as their comments say, and otherwise only on the disk. Config.Logger and Executor are
// called from many goroutines.
package worker
