// SPDX-License-Identifier: Apache-2.0

// Package tpe has the densities of a tree-structured Parzen estimator (Bergstra et al.: Algorithms for hyper-parameter
// optimization, 2011), over all parameters together. A Density does not change once it is made.
package tpe
