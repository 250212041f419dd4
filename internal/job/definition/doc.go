// SPDX-License-Identifier: Apache-2.0

// Package definition makes a job of a job definition: it merges the defaults of parameters with the
// submitter's values, and replaces Ref::name. It is pure.
//
// A value is always text. In a `run` script it is quoted for its position, its braces are not
// placeholders, and a Ref:: in it is not replaced again. Scripts in other languages than sh cannot be
// quoted for, so they get values through the environment.
//
// A job with JobSpec.aws follows AWS Batch: its commands are no templates, and nothing is replaced in its
// environment.
package definition
