// SPDX-License-Identifier: Apache-2.0

// Package rpccode maps errors of the engine and the state to gRPC codes. All
// services of the coordinator share it, so that they report a full disk or a lost
// leadership alike: clients decide by the code whether to retry. A service maps
// its own errors itself.
package rpccode
