// SPDX-License-Identifier: Apache-2.0

// Package pickle reads the data in the pickles that Python's volley.map stores for items and results, so that
// exports can show it as columns. Rows thus need no second copy, and the identities of items do not depend on it.
//
// Nothing is called or imported. A pickle is parsed to a tree, in which the package recognizes Python's containers,
// numbers, texts, bytes, paths, times, decimals and UUIDs, the arrays and scalars of NumPy, the tensors of PyTorch,
// and objects of the script's own classes. Any other value is null. Tasks write the pickles, so time and memory
// stay in proportion to their size, whatever lengths, cycles and repetitions they claim.
package pickle
