// SPDX-License-Identifier: Apache-2.0

// Package wheeltest makes small Python packages, so that tests install them without a network. A package has one
// module of its name, whose VERSION is its version, and a script of its name, which prints that.
package wheeltest
