// SPDX-License-Identifier: Apache-2.0

// Package finding has the table of all kinds of warnings, and the rules for lists of them. A warning is a
// [volleyv1.Finding]: the code that notices something makes one with [Kind.New] and returns it, and only a renderer
// turns it into a line. Decisions ask [Kind.Is] and [Value], and never search a text.
//
// The table is in the files kinds_*.go, one for each topic. Names of kinds and of their values are part of the API, since
// job files and scripts use them. docs/reference/warnings.md and problems.md are generated from the table.
//
// A kind whose Default is [Fail] is certain knowledge that a result is wrong. The loader writes that rule into the job, and
// [FirstError] decides everywhere: the client and the API refuse a job, a worker fails an attempt (FailForFindings in
// worker/executor/result.go), and the state fails the attempts that the leader has found spoiled, or the job for its bill.
//
// Released text fields, such as an attempt's reason, have the [Sentence] of a finding. Retry rules match those, so the
// text, the remedy and the separator of a kind that appears there must keep their bytes.
//
// A finding is not changed once it is in a list: the functions here return copies. All are pure, and safe for concurrent use.
package finding
