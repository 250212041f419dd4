// SPDX-License-Identifier: Apache-2.0

// Package vanish measures how long after a fault of a machine its work runs
// elsewhere, with gossip and without, in pairs. It is a test of the real binary
// in network namespaces, where a machine can vanish without closing its
// connections; there is nothing in the package itself.
//
//	go test ./test/e2e/vanish                     # one short pair
//	go test ./test/e2e/vanish -v -rounds 5        # the default settings
//	go test ./test/e2e/vanish -v -rounds 5 -coordinator '--worker-probe 3s'
//
// The two clusters of a pair have the fault at the same time, so that a load of
// the machine slows down both. What is measured is the time from the fault to the
// first instruction of the task on the other machine, by one clock.
package vanish
