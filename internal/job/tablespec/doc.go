// SPDX-License-Identifier: Apache-2.0

// Package tablespec makes the description of a job that its table's folder keeps (TableRun.spec), and makes that
// comparable with a job on another machine. It is pure.
//
// Whoever may read the table may read the description. So it has only what package reuse compares, and digests in
// place of the command and the values of variables. A field that [Describe] leaves out can only make rows run again.
//
// Where the project and its Python are installed says nothing about a row. So those paths are in no digest, and
// packages count by name and version, as they do on nodes.
package tablespec
