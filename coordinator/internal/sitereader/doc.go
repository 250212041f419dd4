// SPDX-License-Identifier: Apache-2.0

// Package sitereader is the siteturns.Source of a coordinator. It reads the records of a crawl outside of the engine, with
// a goroutine for each job, and asks the authority for permits about their sites.
//
// The site of a task is that of a URL in its first record (siteOfRecord in column_chooser.go). A job runs in the order
// of its indexes if its records cannot be read, if it has more than ten million tasks, or if it has set how its tasks are
// fused.
package sitereader
