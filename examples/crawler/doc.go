// SPDX-License-Identifier: Apache-2.0

// Command crawler reads a catalogue of 5,000 items from an API that allows 300 requests a second. It is
// the example of a map that grows, and of tasks that share a limit.
//
// `crawler fetch` is a warm program: it asks for the item of each record on its standard input, and
// prints a row with its links. It has no rate limiting of its own: it sends requests to its
// worker's proxy, which forwards each when the limit permits.
//
// `crawler serve` is the API. It rejects requests above its rate in any sliding second, and prints at
// exit how many it rejected.
package main
