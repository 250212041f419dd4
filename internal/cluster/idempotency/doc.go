// SPDX-License-Identifier: Apache-2.0

// Package idempotency says which calls of the API may be made again when the outcome of the first is
// unknown.
//
// The methods say so themselves, in their idempotency_level in proto/volley/v1. Clients and coordinators that
// forward calls ask here, so that both repeat the same ones.
//
// The coordinator of a .volley changes as commands come and go, so there every call must be repeatable. A call that
// writes carries a key ([WithNewKey]). The coordinator journals the key and the response together with the change,
// and whoever gets the call again answers from that receipt: see coordinator/internal/receipts.
package idempotency
