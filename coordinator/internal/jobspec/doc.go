// SPDX-License-Identifier: Apache-2.0

// Package jobspec checks the specification of a job or definition before it reaches the journal. The
// command line has checked the job file already, with line and column; these checks are for all other
// clients. They are not in package state, which has to accept whatever an older coordinator journaled.
//
// A check reads no state and waits for no engine: whether a queue, limit or dependency exists is
// decided later. [Check] sorts tags and parameters in the spec that it is given, and may open the data
// of a map.
//
// A refusal is an InvalidArgument status that begins with the field, which the client looks up in the
// job file.
package jobspec
