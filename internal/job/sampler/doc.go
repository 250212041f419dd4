// SPDX-License-Identifier: Apache-2.0

// Package sampler draws the points of an adaptive sweep from the results so far.
//
// A draw depends only on the seed, the points before it and their results, so a Search can be made again at any
// time. The last bits may differ between machines: callers store the points. Nothing here is safe for concurrent use.
//
// The start points of a sweep are its first trials. They count among the startupPoints, and each runs with all values of
// a `repeat`. A stopped trial ranks after those that came further. `when` and `exclude` hold, and no point is drawn twice
// while others are left. The coordinator draws, so a search goes on without its client and after a restart. Until then a
// task is PENDING and has no parameters.
//
// # gp
//
// The startup points are a Latin hypercube that fills the gaps between given and adopted trials. It goes on while no two
// results differ. Then package gp suggests each point. A list of numbers that ascend or descend has an order, unlike other
// lists. If a trial was stopped early, or with metric.per, the model learns ranks in place of losses. The values of
// metric.per take turns, and each has its own best to beat. A loss that is not finite counts as a failure.
//
// # tpe
//
// The startup points are random. Then it divides the trials into the best tenth and the rest, and estimates the density
// of each with package tpe. Of some candidates from the first density, it takes the one that is least likely under the
// second. Trials that have failed or still run are among the rest, so new points keep away from them.
package sampler
