// SPDX-License-Identifier: Apache-2.0

// Package runlock finds the jobs whose command was killed before it could end them.
//
// A command locks a file for its job, and removes the file when it exits. The kernel drops the lock of a killed
// process, so a file without a lock is an abandoned job. Files are not synced: a power cut may lose the newest.
package runlock
