// SPDX-License-Identifier: Apache-2.0

// Package gp is Bayesian optimization with a Gaussian process, over a cube whose sides are continuous, have levels, or are
// categorical. It knows nothing of sweeps.
//
// Fit makes a Model of the trials that have ended. Its kernel (kernel.go) has a length scale for each side, so a side that
// does not matter is ignored. The length scales, the noise and a logarithmic warp of the losses (warp.go) are fitted
// together, as the mode of their posterior (fitSettings in fit.go). Failures have a process of their own. So the model of
// the losses stays smooth beside a region that fails, and a failure by accident closes no region.
//
// Suggest maximizes the expected improvement times the chance not to fail. It rates random candidates and mutations of the
// best trials, and climbs from the best few. Trials that still run count as if they had given their expected loss, which
// sends the next ones elsewhere. Once nothing is left to gain near the best trial, every other suggestion looks for another minimum.
//
// The time of both is bounded, whatever the number of trials, since the process sees a selection (selectTrials in model.go).
// It grows with the number of sides. Both compute on the caller's goroutine, apart from Gonum's products of large matrices,
// and on one machine they give the same for the same arguments. A Model is safe for concurrent use.
package gp
