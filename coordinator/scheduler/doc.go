// SPDX-License-Identifier: Apache-2.0

// Package scheduler decides what should happen next: which tasks of which
// job are leased to which worker, and which are taken back.
//
// Plan reads the state and emits decisions as journal entries, one at a time;
// the caller applies each before Plan goes on, so that Plan always sees
// the current state and keeps no copy of it. Decisions are journaled: a
// replay never runs the scheduler, so it may change between versions. It has
// no clock and no randomness.
//
// # What it examines
//
// Work is examined by class (owner, queue, priority, shape, place), never by task, and
// workers only when something about them has changed. A class that found no
// room is not tried again on workers that have gained none. The cost of Plan
// therefore depends on what has changed, not on how much waits: a task that comes to
// 10,000 full workers costs as much as one that comes to ten (BenchmarkArrive).
//
// The `estimate` of a job is not part of its class, although it decides whether a worker
// that ends soon may have the job: equal jobs with different estimates would no longer
// start in the order of their age.
//
// A class that may have room is offered the fullest workers first, so that empty
// ones stay for large tasks, or the emptiest if its jobs are to be spread.
// Workers with devices are kept for tasks with devices, see
// state.KeepsOffDevices. Within a pool, workers that were launched for waiting work get only what the permanent
// ones have no room for, so that they become idle and end.
//
// # How much a lease holds
//
// A lease holds what may run at once, and beyond that a backlog which covers
// Options.Target of work by the measured mean duration of the job's tasks:
// thousands of tasks of a microsecond, none of tasks longer than Target. In a
// large cluster workers report more rarely and hold more, the more so while the coordinator lags; see ReportEvery. A
// lease is topped up when half of the backlog is used. No lease
// gets more than its share of half of what is left in its class (guided self-scheduling,
// Polychronopoulos and Kuck, 1987), down to one report interval of work. What an idle
// worker could run is taken back from the backlog of others, and so is a backlog that has waited five times as long
// as it should, since its tasks have turned long (slowLeases). A lease with devices runs one
// task at a time; a worker has one for each set of devices, each with its own backlog. A map over objects in S3
// has a backlog of one task for each slot however long they take, as long as there are enough for all workers.
//
// The first lease of a job has no backlog, since no duration is known. While other jobs wait, firstLeases
// guesses one from the last arrays of the same program if those were very short, and takes the backlog back if
// the first result proves that wrong or is half a second late.
//
// Workers run many tasks of a map with a target duration in one process. Its leases hold four
// times that duration for each slot, or the slots' share of all that is left if that is less.
//
// A warm program on the socket begins tasks while earlier ones are open, in the same slot. So the warmFeeder keeps
// at least one task that has not started for each slot of its lease, also at the job's concurrency or quota, until
// somebody who goes first wants the room or the quota.
//
// A job whose tasks wait for permits under a limit has leases all the same: tasks that
// were held back until there are permits would arrive too late to use them. Workers report
// how much of such a lease they use, and other jobs get the rest, see state.Lease.WaitingForPermits.
//
// The tasks of a crawl are not granted in the order of their indexes, but as their sites have permits (crawls.go, and
// package siteturns). While none has its turn, the job keeps no room from others, see state.SiteHints.
//
// The shape and the concurrency of a paced job (see package pacer) change while it runs. Its leases are not topped up
// on a worker that has become overfull by that.
//
// # Separate jobs
//
// A job with one task has no backlog of its own. Once eight like jobs were short in a row (recentDurations), the
// prefetcher queues Options.Target of the owner's next ones of that size behind each slot (queueJobs in prefetcher.go),
// which saves the worker a round trip: see state.SlotQueue. They go by age, from any queue (slotKind). As with an
// array, a slot that was just won gets a backlog, and is topped up only while it would be won again. A backlog may pass
// short jobs of other sizes, and of owners who are about level, but no older job of its owner that may be long. Queued
// jobs are taken back when someone else goes first, when a slot is idle for them, and when the job ahead has taken
// about five times the target. Jobs with GPUs or limits and maps are not queued.
//
// When an array of short tasks has no more to grant, the arrayPrefetcher fills the backlog of a slot with the next
// arrays (nextJob in array_prefetcher.go), and takes them back in the same cases. Those are the owner's next, or
// without quotas the only job of the first in line, if that holds nothing. A worker with several slots gets only whole
// arrays in this way.
//
// # Hosts on which tasks fail
//
// A retry goes to another host if one has room, and the worker gets the tasks behind it. A host on which a job only fails
// gets none of its retries, and after three failures nothing but a trial now and then; see findAvoidance.
// Once three jobs of a user have failed on a worker in a row, the user's other jobs avoid it too (findAvoidanceOfUser in
// failing_users.go). Failures never keep other users away, and multi-node jobs avoid no host in this way.
// A launched worker whose disk is full loses its unstarted tasks if another host may take them.
//
// A job may fill the disk of one permanent node (disk_fillers.go). On any other it starts no more tasks once it has taken
// half of the room there, unless all its remaining tasks are expected to fit. Until then the mean of its tasks limits how
// many it holds there, to no less than one. Only a runaway, which has filled two disks or has only failed on the full one,
// loses that one. A job that no node takes is paused and keeps no room, until the full node has space or is drained, or
// for 12 hours. Running tasks go on. Launched workers are outside this rule.
//
// # Order
//
// Higher tiers first; within a tier, owners in the fair order of state.Lines. Of one owner's
// jobs, higher priority first, then older jobs first, whatever their shape. While an
// older job waits for room, later ones are not topped up on workers which the
// older one could use, so that their slots come free; and one worker is kept
// for the first class that found no room on the same nodes (reservers), so that a task which needs a whole
// node is not passed over for ever by small ones that fit into the gaps. Later tasks
// get what it cannot use there (tasksBeside in spare_room.go): whichever running tasks end, as many of its tasks then fit
// as would have without them. That needs no durations. With shares of GPUs, mixed models or very many combinations, they
// get all room only if the class just waits for tasks of its own size, and else the CPUs and memory that its next task
// is sure to get from others.
//
// # Several owners
//
// Owners are in the order of their past use plus what they hold now, as if that went on for twelve more hours, so
// that those who wait together get equal parts. While at most one user waits, new use counts a quarter: filling
// an idle cluster costs little.
//
// The first in line is granted slots until it is behind the next, and at once its weight's part of a
// worker's free slots. The first for CPUs and the first for GPUs are compared by their parts of the cluster.
// Each of the first two owners that find no room gets a worker kept, for each kind. Then the line is left
// unless a roomFinder knows room for something that it asks for, so a Plan does not visit 1,000 owners who
// wait for the same (BenchmarkPlanUsers).
//
// A kept worker is open to whoever is ahead, which would starve larger tasks among owners who are level. So if smaller
// tasks wait, the first in line gets a drain instead: its worker empties until the task starts, see drainer. For a large
// task, one of more than a fifth of a node, that is the worker which is expected to be free soonest. Others get what
// the task does not need, and its gaps are backfilled. During the first half-life, newcomers who are ahead may start
// one task there; of an array of more than 32 tasks without GPUs, only once one has ended or the drain's owner has
// something running.
//
// Few workers drain at once. A large task that would take its owner beyond an equal part first waits up to a half-life
// for the room of another. During a half-life, a large task whose owner has nothing running and no drain gets room
// before those with drains, so it mostly follows its owner's last one.
//
// For a day after a drain for a large task without GPUs, one worker in five, at most three, gets the shortest tasks by
// measured durations, so that the next drain is short (quickWorkers). That can give their owner one and a half equal
// parts. They pass nobody who needs just those workers, and no newcomer, except one with more than 32 tasks of which
// none has ended: those start elsewhere.
//
// A backlog holds slots beyond the end of a task, so backlogClaims tops a lease up only if its owner would
// get a slot back that it gave up a backlog's time ago, or ten if it has other slots too: so owners who are level
// take turns of seconds. For an owner that is ahead by one more backlog, the backlog on its kept worker is
// taken back: a newcomer starts when the next task there ends. Near the end of a job its leases shrink by its
// owner's part of the workers, not by all, so many users cost about as many entries as one (BenchmarkScaleLoad).
//
// With SharePolicy.compute_reservation, classes without GPUs are held back while the reserve is all that is
// free, unless their group holds nothing.
//
// # Quotas and pools
//
// A quota bounds how many more tasks of a job may start (tasksLeft in quota_keeper.go). While a job waits for room,
// smaller tasks may use its quota, unless that room is expected within 5 minutes (quotaLoans in quota_loans.go). Once
// it has room, the quota is kept for it as they end, and its workers wait up to an hour for that; if that was too
// short, longer the next time. What an exclusive task or a share of a GPU counts depends on the node (with GPUs of
// several sizes, on the smallest that would do), so they wait for a node on which they fit into what is left.
//
// The limit of a pool is kept and freed like a quota. A job whose queue has several pools is tried in each, in their
// order (offerPoolsInOrder in pool_keeper.go); room that is reserved for it may be in any.
//
// The time after which a queue cancels a blocked job starts again when the leader changes.
//
// FindDemand tells the scaler what more nodes could start. Explain adds the scaler's answer, see state.MachineWaits.
//
// # Multi-node jobs
//
// A multi-node job is granted as a whole or not at all, so two of them cannot deadlock by
// each holding a part. The first that finds no room reserves the workers that will have
// room soonest, and gets a start time from the estimates of running jobs. Later jobs use
// other workers, the room that it will not need, or end before that time (EASY backfill).
// If it has waited much longer than expected, because estimates are wrong, no job may pass
// it on its workers. Other classes get one kept worker instead. There is one reservation
// at a time, for one of the first two owners in line. A job that can never fit is not in line.
//
// # Preemption
//
// Work may preempt if its tier is above 0, or if its owner has long had less than half of an equal part of a pool that
// reclaims. For each task, or for all nodes of a multi-node job, a victimSearch finds the worker on which the lowest
// tier, and of that the least unsaved work, makes room, within the preemptionBounds (offerOf in victim_search.go). The
// work of a multi-node job is the sum over its ranks. Within a tier, a grace of up to 30 s goes first, or else the
// shortest; one above 5 minutes goes last, whatever the tier (stopOrder). For a job at a quota, quotaHolders first
// chooses victims that hold it, on any node. A compute reservation binds all tiers, so enough is stopped that the
// reserve stays free. Room that stops under way will free counts first, and tasks that have not started are only taken
// back. The search is greedy: no victim of its choice could be spared, but a cheaper choice may exist. After 50,000
// running tasks it settles for the cheapest so far, which keeps a plan to tens of milliseconds (BenchmarkPreempt).
//
// The room and the quota that come free are kept for the job (grantKeptRoom in kept_room.go). That is in the state
// (KeepRoom), so the next leader goes on with it. A stop is in vain only if the job is cancelled, has its quota
// lowered, or finds room elsewhere first, or if the worker goes away. A victim uses up no attempt, and no retry rule ends it.
//
// There are no loops: no victim has a higher tier than the job that it makes way for, and reclaim leaves nobody with
// less than half of an equal part, with which they could reclaim. So a task or multi-node job that is all its owner
// has in the pool is never reclaimed, even if it is elastic. Without waiting work of a higher tier and without such
// pools no task is looked at. Otherwise searches pause in proportion to what they have visited.
//
// # Why a job waits
//
// The texts of `volley why` are made here (ExplainWith in explain.go). The API adds limits, idle GPUs and the waits of
// started tasks (ExplainJob in coordinator/api/explain.go). How an attempt has ended is worded elsewhere (Full in
// internal/text/why/why.go).
package scheduler
