// SPDX-License-Identifier: Apache-2.0

// Package lazy makes a value when it is first needed. Unlike sync.OnceValues, it does not remember a failure: a server
// that runs for months must get over a disk that was full for a minute.
package lazy
