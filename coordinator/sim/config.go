// SPDX-License-Identifier: Apache-2.0

package sim

// config is the cluster's membership: bit i is coordinator i. It changes by one
// member at a time, through a log record that takes effect when it is appended.
type config struct{ voters, members uint8 }

func bit(i int) uint8 { return 1 << i }

func (c config) votes(i int) bool { return c.voters&bit(i) != 0 }

func (c config) has(i int) bool { return c.members&bit(i) != 0 }

func fullConfig(n int) config { return config{bit(n) - 1, bit(n) - 1} }
