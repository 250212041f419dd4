// SPDX-License-Identifier: Apache-2.0

// Package why describes in plain words why an attempt ended.
//
// The state records AWS Batch's texts where it has them ("Essential container in task exited"),
// since clients and retry rules written for AWS match on these. Users see plain translations. A
// retry rule may match either, so these texts decide whether tasks run again: they are part of the
// journal's format, and no text may change.
package why
