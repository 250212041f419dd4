// SPDX-License-Identifier: Apache-2.0

// Package arrivals records when a resource was used, and reports the fullest window and the peak
// concurrency. Tests and benchmarks use it as the server behind a limit. It is safe for concurrent use,
// and only ServeConns blocks.
package arrivals
