// SPDX-License-Identifier: Apache-2.0

// Package provider is the contract between the scaler and what starts machines. The packages below it
// implement it, and package providertest holds them all to it.
//
// A provider decides nothing and stores nothing that a new leader would need. It marks what it starts
// with cluster, pool and launch, and finds it again by these marks: so a repeated Start starts nothing,
// and List shows machines that the journal has forgotten.
package provider
