// SPDX-License-Identifier: Apache-2.0

// Package spacing computes checkpoint intervals and expected lost work on preemptible machines. Rates
// are preemptions per machine and hour, assumed to be independent of a machine's age.
//
// The formulas are those of J. W. Young, A first order approximation to the optimum
// checkpoint interval (1974), and J. T. Daly, A higher order estimate of the optimum
// checkpoint interval for restart dumps (2006).
package spacing
