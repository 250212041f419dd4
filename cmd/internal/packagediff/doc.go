// SPDX-License-Identifier: Apache-2.0

// Package packagediff compares the packages that a job has recorded at its submit with those that are installed now.
//
// It knows the virtual and conda environments in ReadTracking.packages and the machine's own Python in the SourceRecord, and
// looks for them on this machine. Calls block on the disk: an environment in the project is walked whole.
package packagediff
