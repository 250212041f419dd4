// SPDX-License-Identifier: Apache-2.0

// Package spelling names options and parts of a job as its caller knows them: --fresh on a command line is fresh=True in
// Python. It is for the code that writes a plan's reason, a note or an error. Warnings have their remedies in package finding.
package spelling
