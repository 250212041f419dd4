// SPDX-License-Identifier: Apache-2.0

// Package supervisor runs the tasks of one worker in a process of their own, so
// that they outlive the agent, which may crash or be replaced beside them.
//
//	agent                                supervisor
//	  control  --- stop, result, ack -->   one thread per slot:
//	  slot 0   --- spawn -->  <-- exit --  fork, exec, wait (package runner)
//	  slot 1   --- spawn -->  <-- exit --
//
// The agent starts it ([Launch]) or finds the one that an earlier agent has
// started ([Attach]), by the unix socket in its directory (mode 0600). One agent
// at a time: each has a generation, and what an earlier one has sent and was
// not started yet is thrown away when the next one attaches. So the list of
// tasks that Attach returns is all that runs, and all that will. A [Keeper] launches
// another supervisor when one dies.
//
// # Why a connection for each slot
//
// A slot runs one task at a time, so its connection carries a request and an
// answer in turn. Both sides wait in a blocking read, and the kernel wakes the
// thread that forks, or the goroutine that waits for the result, directly. One
// connection for all slots would need a reader on both sides that hands on:
// two more thread switches for each task. What is not in turn (stop, result, ack)
// has the control connection.
//
// # What is kept, and how long
//
// The end of a task is kept until the agent has acknowledged it, which it does
// once its own report about it is on disk ([Client.Ack]). What an agent finds out
// about an ended task and could not find out again, it leaves here first
// ([Client.SaveResult]). While an agent is attached the ends are kept in memory: they
// are lost only when both processes die. From the moment on that it goes they
// are in the directory spool as well (checksums, as package spool), where the next supervisor
// finds them. Nothing is synced: a machine that loses power loses its tasks too.
//
// # What it costs
//
// Some 90 µs of CPU time for each task, and two more wake-ups: /bin/true takes 740 µs
// and not 650 µs. No task is sent ahead to a slot that is busy, because the next one
// gets the working directory of the one before, and its output begins where that ended.
// So `volley run` and `volley dev` run their own tasks without a supervisor, and those
// of other commands with one.
//
// # When the worker may have been given up
//
// The agent says every now and then that the worker is in touch with its
// coordinator, and how long after that others may have its work ([Client.RenewLease]).
// Not renewed for three quarters of that time, because the agent has died, or
// stands still, or the machine was suspended, the tasks are suspended: SIGSTOP to
// their process groups, and none is started. Renewed by an agent, they go on. So a
// task does not run beside its repetition, and is not lost where the coordinator
// has waited after all. A process that has left its task's group is not suspended.
//
// A task that holds permits is killed when they were not renewed
// ([Client.RenewPermits]) until shortly before others may have them, whether it is suspended or
// not: a process that stands still keeps its connections open.
//
// # Endings
//
// When the supervisor is killed, the kernel kills the first process of each
// task (Linux, the parent-death signal); the agent sees the end of the
// connections at once, kills the rest by the mark in their environment and
// starts another. Without an agent the supervisor goes on: for
// [Config.OrphanTimeout] (two minutes) while tasks run, which are stopped then, since a machine must
// not work for ever for nobody; a minute when nothing runs. It is counted by
// package clock, so that a suspended machine does not stretch it. SIGTERM, SIGINT
// and SIGHUP are not for it while an agent is attached; without one they stop
// the tasks.
//
// # Under a service manager
//
// With systemd the unit of a worker has KillMode=process (a kill of the control
// group would end the tasks), Restart=always, and
// ExecReload=/bin/kill -HUP $MAINPID, by which a worker executes a new program in
// its place. `systemctl stop` ends the worker and it the supervisor; a worker
// that crashed is started again and takes its tasks over.
//
// # Versions
//
// A connection begins with a hello that names the versions of the protocol that the agent speaks;
// the supervisor picks the newest that it speaks too. Without a common one Attach fails and says
// what to do. Either side may be the older one: a newer agent keeps the old supervisor until
// nothing runs, and an old agent launches the program that is installed by then. So both sides
// keep the last version for a release at least.
//
// Version 4 has the messages of proto/volley/supervisor/v1; a new field needs no new version.
// Version 3 has the same frames with another encoding, which is in legacy.go. Its spool is read
// too. A program of version 3 skips newer entries of the spool, and their tasks run again.
package supervisor
