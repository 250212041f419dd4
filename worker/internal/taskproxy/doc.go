// SPDX-License-Identifier: Apache-2.0

// Package taskproxy leads the HTTP clients of a task to the worker's proxy, for a job with the key `proxy`. It makes
// the job's authority, the files by which clients trust it, and the variables that name proxy and files.
//
// Node, aiohttp and urllib3 ignore those variables, so a script changes them as they load: node_proxy.cjs by NODE_OPTIONS,
// and volley_proxy_hook.py by a sitecustomize on PYTHONPATH, which then runs the user's own. The latter leaves alone a
// request that has its own proxy or is for a host that the job does not name. A Python with -E, -I or -S does not load
// it, nor one whose PYTHONPATH a script has replaced.
//
// The files are in one folder for each job, which tasks can read. In a sandbox they cannot change it, nor find that of
// another job. The authority's key is in no file. To outlast a restart of the worker it goes into the task's record, which the
// supervisor holds in memory. The next worker serves running tasks with that key, and makes another for new ones.
//
// A task's own bundles are read once for all tasks of the job that have the same variables. Only their certificates
// are copied. Whether the task may read them is for the caller to decide, see [Task].
//
// The worker reads such a bundle only from the task's directory, from its image, or where the modes of the file and its
// folders admit the task's user. Without a sandbox, tasks have the worker's user, so the key is only as safe as the system
// keeps that memory.
//
// A [Job] is safe for concurrent use. Its methods block on the disk.
package taskproxy
