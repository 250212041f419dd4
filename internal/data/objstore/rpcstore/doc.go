// SPDX-License-Identifier: Apache-2.0

// Package rpcstore carries an [objstore.Store] over gRPC: a [Server] offers one, and a [Client] is one.
//
// Neither holds an object in memory. A call that loses its coordinator is repeated for half a minute, so a
// conditional Put can fail on its own first try, as with any store. A body that breaks off is not resumed.
package rpcstore
