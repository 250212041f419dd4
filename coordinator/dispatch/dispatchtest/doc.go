// SPDX-License-Identifier: Apache-2.0

// Package dispatchtest provides a coordinator for tests of services on top of
// the engine and the dispatcher. Its journal is in memory, and it is reached
// over gRPC without a socket. It can be restarted from its journal, and tests
// can register services besides the WorkerService.
package dispatchtest
