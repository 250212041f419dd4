// SPDX-License-Identifier: Apache-2.0

// Package awsid spells the ids, ARNs, states and reasons of AWS Batch.
//
// The UUID of a job is a prefix that depends on the cluster, followed by the job's number in twelve
// decimal digits. So no table is needed, people can read the number, and the id of a job of another
// cluster, or of a directory that was deleted since, is not mistaken for a job of this one.
package awsid
