// SPDX-License-Identifier: Apache-2.0

// Package indexlist writes the indexes of an array for users. It is pure.
//
// Package sharding reads such lists and computes with them. This part is apart, because the client's messages need it,
// and the client must not bring the evaluator of expressions.
package indexlist
