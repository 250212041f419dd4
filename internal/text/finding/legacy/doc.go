// SPDX-License-Identifier: Apache-2.0

// Package legacy reads the sentences of older journals, workers and coordinators into findings. No other code searches
// a warning for words, but for the retry rules of users.
//
// Its literals are those of the releases up to 0.5.0. They are frozen, and are no references to today's wording: old
// journals replay with them. What it does not know becomes [finding.Unnamed].
package legacy
