// SPDX-License-Identifier: Apache-2.0

// Package limit is the worker's side of the limits of a cluster: it asks the
// coordinator for permits, holds those that it was given, and lets tasks have them.
//
//	c := limit.New(nudge)          // nudge: send what c.NextRequest answers
//	p, err := c.Take(ctx, request) // blocks until a permit can be used now
//	if err = p.Use(); err == nil { // right before the call
//		call()
//	}
//	p.Release()
//
// # Time
//
// A permit is good for some milliseconds, by the clock of the coordinator. The client
// knows that clock from exchanges: an answer says what it showed, and is wrong by half
// of the time that the exchange took at most, and by 200 millionths of what has passed
// since. Of all exchanges with one coordinator the best counts. A permit says how far
// off the client may be; while it may be more, no permit is used, and the clock is
// asked for again. So one that is cut off stops by itself, soon or late, and never
// uses what others may have. The wall clock is not looked at. Our own clock runs on
// while the machine is suspended (see package clock), so that nothing is taken for good
// that was given before.
//
// Use has the last word: between it and what the permit is for there should be nothing.
// Who has something to prepare calls Reserve, which returns before the time, and then
// Wait. Timers are up to a millisecond late, more on a busy machine: a permit should be
// good for three at least.
//
// # Messages
//
// NextRequest has something to say at once when permits are wanted or a slot was given back,
// but not more often than every 2 ms; every 0.8 s while permits are wanted or slots
// held; and otherwise nothing. Of equal requests more than 20 a second are foreseen:
// permits for 100 ms of them are asked for ahead of time, and dropped when nobody
// comes. Taking one that is in hand takes microseconds.
//
// # Slots
//
// Permits of limits with a concurrency are held until Release, which has to be called.
// Each message renews them. One that could not be renewed for nine tenths of its time is
// lost: Lost is closed, and what was done with it has to end in the last tenth.
//
// # Retry times
//
// When an API refuses a request, the length of the pause is read from Retry-After,
// retry-after-ms, pairs of …ratelimit…remaining and …reset headers, RateLimit, Google's
// retryDelay and Shopify's throttleStatus: as seconds, durations, dates, or Unix time in
// seconds or milliseconds. Implausible values, such as more than a month, are ignored.
// GitHub's secondary limit lasts a minute if the response does not say.
//
// For a limit with a target, each response moves the spacing of requests a little towards
// its latency divided by the target. Errors, which are often quick, never shorten it.
package limit
