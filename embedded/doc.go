// SPDX-License-Identifier: Apache-2.0

// Package embedded runs a coordinator and a worker inside the command that
// needs them, with their state in a directory of the project: no set-up.
//
//	.volley/
//	  lock           held by the process that runs the coordinator
//	  lock.owner/    which process that is, for other machines
//	  endpoint.json  where it listens, and the token (mode 0600)
//	  worker.json    which process takes tasks now, and what they inherit from it
//	  socket         a unix socket; loopback TCP where the path is too long
//	  coordinator/   the journal
//	  background.log of the process that resumes the jobs of exited commands
//	  submit         held between planning a job and submitting it
//	  images-lock    held by volley image while no worker runs
//	  pools/         a lock for each pool, shared by the commands that want its machines
//	  pools-lock     held while those are examined
//	  remote.json    the host that has the coordinator, while it has moved there
//	  move-lock      held while it moves, and while a command connects to it
//	  hosts/         how to reach the hosts of its pools
//	  runs/          a lock for each job that ends with a Python script
//	  stdin/         what volley run --stdin gives to tasks, until it ends
//	  worker/        spool, output of tasks, work directories
//
// One process owns the directory at a time: the one with the lock, see package dirlock. [Open]
// takes the lock, or joins the instance of the process that has it, so that `volley ls` in one
// terminal sees the sweep that runs in another. When an owner exits,
// the joined processes lose their connection and call Open again: one of them becomes the owner,
// and the jobs resume from the journal. For commands, package cmd/internal/folder does that. An owner
// on another machine cannot be joined: Open fails.
//
// The directory has one worker. A process that wants one waits a second for each owner without, and then runs it as that
// owner's guest, unless another guest does. The owner's own worker copies the files of jobs straight from the
// coordinator's store. A guest's fetches them like any other worker, since only the owner may open that store.
//
// # Blocking
//
// Open blocks until the coordinator is ready, a few tens of milliseconds, or while
// another process is starting or stopping, and for ten seconds if the last owner has died on another
// machine. Close blocks until the worker has stopped its
// tasks, which may take their grace period, and the journal is closed. It first waits up to two
// seconds for other processes to read the final state of the jobs that they follow, and up to five
// for notifications. If the journal has grown much, it writes a snapshot, so that the next Open is quick.
//
// # Durability
//
// As for any coordinator, what was acknowledged survives. Tasks that are running when the owner
// exits are stopped, and requeued without using up an attempt. With [Config.Supervisor] and
// [Config.Own] this applies only to the owner's own jobs: tasks of other commands run in another
// process, and the next owner adopts them if [Instance.PrepareClose] is called before Close. Open
// records the results of a killed owner's worker before it returns, so that a plan counts them.
package embedded
