// SPDX-License-Identifier: Apache-2.0

// Package compat has the tests that hold today's program to its releases: what users
// have stored with them opens whole, and their scripts, job files, and Go and Python programs still work.
//
// The releases are not needed to run them, nor is the history of the repository. What they
// wrote and answered is checked in; testdata/README.md says how each file was made. A
// failure here is a broken promise: change the product, not the baseline.
package compat
