// SPDX-License-Identifier: Apache-2.0

// Package ec2test is a double of EC2 and the Pricing API, as far as package ec2 calls them. It checks signatures, keeps
// client tokens, and on request refuses, throttles, loses answers, boots slowly, shows instances late and reclaims them.
//
// It needs no socket and has only timers, so it works in a testing/synctest bubble. It is an http.Handler too.
//
// The region us-east-1 has the zones a and b with a default subnet each, the launch template "workers", and a few
// instance types. Spot costs 30 % of on-demand in zone a, and 40 % in b.
package ec2test
