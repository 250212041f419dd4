// SPDX-License-Identifier: Apache-2.0

// Package wire encodes protobuf messages even if a string in them is not valid UTF-8.
//
// Protobuf rejects such a message as a whole, and on every retry, so one bad file name would block the
// results of all jobs. Text should be made valid where it enters (package text), and a missed place is
// a bug. This package is the safety net: it repairs the string and logs the field's name once.
//
// Valid messages cost nothing extra: strings are checked only after encoding has failed.
package wire
