// SPDX-License-Identifier: Apache-2.0

// Package loginenv decides which variables of a worker's login reach the tasks of a job with `loginEnv`, and which ones
// a job may need.
//
// Only a worker in the user's own account does either. It learns that from its launch script ([OwnLoginVariable]), never
// from a job, so no user of a cluster can ask for a worker's variables. Values never leave the machine: the worker
// reports names, as facts of the node when a task ends.
//
// All functions are pure.
//
// The worker's VOLLEY_* variables and the login's thread counts for OpenMP, MKL, OpenBLAS and NumExpr never reach tasks.
// Installers get the login's proxy and index settings with or without the key.
package loginenv
