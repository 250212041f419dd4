// SPDX-License-Identifier: Apache-2.0

// Package outputpaths says which paths the outputs of a task or record have: in its working directory, and under
// `to`. Client, coordinator and worker compute the same.
//
// Values of placeholders are text: they are no wildcards, and cannot lead out of the working directory, or out of the
// folder that `to` names before its first placeholder.
//
// [FindCommandFiles] says which files the command itself names, and what it is known to do with them.
package outputpaths
