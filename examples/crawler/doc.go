// SPDX-License-Identifier: Apache-2.0

// Command crawler reads a catalogue of 5,000 items from an API that allows 300 requests a second. It is
// the example of tasks that share a limit.
//
// `crawler fetch FILE` is one task: it asks for the items that are in the file, a few at a time, and
// prints each answer as a line of JSON. It has no rate limiting of its own: it sends requests to its
// worker's proxy, which forwards each when the limit permits.
//
// `crawler serve` is the API. It rejects requests above its rate in any sliding second, and prints at
// exit how many it rejected.
package main
