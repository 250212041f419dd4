// SPDX-License-Identifier: Apache-2.0

// Package siteturns chooses which tasks of a crawl are granted next, so that a slow site holds up no other.
//
// A crawl here is any map whose program fetches pages under a limit for each site, whether it grows or not. Tasks keep
// their indexes, and those of one site start in their order. Only the order among sites is chosen, by three rules:
//
//  1. A task is granted shortly before its site has a permit for it (applyPace in site.go), the earliest first. So few
//     processes wait, whether for a rate, a Crawl-delay, an adaptive pace or a pause.
//  2. Among the sites that have a permit now, the one with the fewest granted tasks goes first, and equals take turns.
//  3. A site leaves a slot to each other site, up to a quarter of the slots. The sites whose answers are slow
//     do so together, too (isWithinShare in queue.go). A slot that a slow answer holds cannot be taken back.
//
// The rules only estimate. Permits are still asked for by each request, so a wrong guess about the site of a task, or a
// task that fetches many pages, costs time and never passes a limit. A site for which nobody asks, as when its pages
// come from the response cache, is not paced. Neither is one with a long pause: workers postpone its tasks, which puts
// the pause into the state.
//
// Nothing here is journaled. A new leader reads the sites again, and does not count the tasks that its predecessor has
// granted. The package is pure: times are arguments, and nothing is safe for concurrent use.
package siteturns
