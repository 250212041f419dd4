// SPDX-License-Identifier: Apache-2.0

// Package renewal sends new credentials for S3 to jobs that were submitted with this user's, since tokens of SSO and
// roles last hours, and jobs days.
//
// Credentials leave the process only for a job of the caller that has some from the same profile and for the same server
// (JobDetail.s3_login). So a shell with another, perhaps stronger login can wait for a job without giving that away.
// Nothing is read from ~/.aws unless there is such a job.
//
// The coordinator journals them encrypted and passes them to the job's workers, which use them when those of the submit
// are refused: see package remote. A companion asks its worker.
//
// [Keep] and [Once] block, and print nothing. A failure is a warning, since the old credentials may last long enough.
package renewal
