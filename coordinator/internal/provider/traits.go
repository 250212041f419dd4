// SPDX-License-Identifier: Apache-2.0

package provider

import "time"

// Traits are the ways in which providers differ for the scaler. Each provider has a function TraitsOf, which
// derives them from a pool's settings and calls nobody. The zero value suits a provider without peculiarities.
type Traits struct {
	// LeastListInterval and MostListInterval bound the time between two calls of List while there are launches.
	// 0: the scaler's defaults.
	LeastListInterval, MostListInterval time.Duration
	// ListsLate says that List may lack a launch even after its workers have joined.
	ListsLate bool
	// EndDelay is how long List may take to say why a worker has left. 0: List knows no more than the worker.
	EndDelay time.Duration
	// UnlistedEndReason explains, with EndDelay, a launch that has ended without a reason.
	UnlistedEndReason string
	// TasksCanEndMachine says that a task that takes too much gets the whole machine killed.
	TasksCanEndMachine bool
	// Hosts is the number of machines of a provider whose machines stay, and may be out of reach for a while.
	Hosts int
	// HasFixedCPUs and HasFixedGPUs say that a launch gets all of its resizable offer, however few it asks for.
	HasFixedCPUs, HasFixedGPUs bool
	// QueuesAll says that a machine runs one task only, so launches wait in the provider's queue side by side, where
	// they gain priority with age.
	QueuesAll bool
	// KnowsPrices says that the offers have prices without --price.
	KnowsPrices bool
	// SharesBudget: the budget of a pool that `--on` has made counts all such pools of its user.
	SharesBudget bool
	// TakesAlternatives says that Start may choose among Request.Alternatives.
	TakesAlternatives bool
	// JoinsFromCloud says that workers connect to Request.JoinAddrs from a cloud's network, without a tunnel.
	JoinsFromCloud bool
	// SpotWaitPercent is the default of Scaling.spot_wait_percent.
	SpotWaitPercent uint32
}
