// SPDX-License-Identifier: Apache-2.0

// Package taskshell reaches the directory of a task with the user's own login: directly, with ssh, with srun, or with
// both. It starts `volley` there, see package visit. Neither coordinator nor worker runs anything for it.
package taskshell
