// SPDX-License-Identifier: Apache-2.0

// Package hostile generates malformed and abusive traffic for tests of Volley's listeners: noise,
// partial handshakes, frame floods, header bombs, and calls with random messages. No command links it.
//
// Everything follows from the random numbers that the caller passes, so a seed
// that has found something finds it again. Nothing is listed by hand that can be
// listed otherwise: Methods are those of all services linked into the test.
//
// Send and Call block until the server ends the exchange or the deadline passes.
package hostile
