// SPDX-License-Identifier: Apache-2.0

// Package idempotency says which calls of the API may be made again when the outcome of the first is
// unknown.
//
// The methods say so themselves, in their idempotency_level in proto/volley/v1. Clients and coordinators that
// forward calls ask here, so that both repeat the same ones.
package idempotency
