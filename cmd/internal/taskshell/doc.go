// SPDX-License-Identifier: Apache-2.0

// Package taskshell reaches the directory of a task. A [Route] uses the user's own login: directly, with ssh, with srun, or
// with both. It starts `volley` there, see package visit, and so needs no worker. Where no login leads, a [WorkerRoute]
// asks the task's worker.
package taskshell
