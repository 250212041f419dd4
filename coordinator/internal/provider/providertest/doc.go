// SPDX-License-Identifier: Apache-2.0

// Package providertest is the suite of tests that every provider passes. It needs no worker and no
// coordinator: a machine is whatever the Backend counts.
package providertest
