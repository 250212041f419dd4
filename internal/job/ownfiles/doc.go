// SPDX-License-Identifier: Apache-2.0

// Package ownfiles recognizes Volley itself among the things that a job uses: its program, the source of its Python
// package, and that package in an installed environment. Volley's version is no input of a result, so whoever compares
// two jobs leaves these out.
//
// The same holds for the data that tasks write into an environment, such as the cache of a library.
//
// It is pure, and goes by what specs have recorded. So it also judges the jobs that earlier releases have stored. Tasks
// still get all these files. A requirements or lock file that names Volley is the user's own, and counts.
package ownfiles
