// SPDX-License-Identifier: Apache-2.0

// Package flow has the rules of flows: which are valid ([Check]), what happens next in a run ([Run.Decide]), and
// what the next run keeps ([Graph.Begin]). It reads no clock and does no I/O. docs/reference/workflows.md has the rules for users.
//
// # Conditions
//
// The language is that of a sweep's `when`. Comparisons are left to package sharding. `and`, `or` and `not` are
// evaluated here, since a flow has two reasons for not knowing: a value may come later, or never. A condition
// that is true or false stays so, so a decision is still right when it reaches the journal.
//
// # Continuing
//
// What has changed is mostly known at the submit. A deferred job, such as a map, only finds out when it is
// completed. Its step is submitted again, and those that follow hold their earlier outcome until then.
//
// A step that runs again reuses results of its own series of jobs only. Otherwise the repair of last night's
// run would take the success of the night before.
//
// # Facts
//
// A step may book or pay. So with [Graph.KeepsFacts], a step that has succeeded is kept unless it was edited
// ([FindEdits]) or chosen, even if a step before it runs again (staysFact in continuation.go). The steps after it then
// wait for that step. Only a step that answers a failure or the end of the flow is decided anew, since those happen
// anew.
//
// # A stop at the budget
//
// With Flow.cleanup_at_budget, the budget does not cancel a flow but gives its run a FlowStop. From then on only the
// steps that clean up start or go on (isCleanup in decider.go), and flow.failed holds. Other steps are cancelled, or
// skipped with the stop's reason. A step that cleans up is cancelled too if it asks for a permit that does not fit.
// The next run keeps nothing that has ended without success after the stop, even with mayFail. A repair drops the stop.
// That of a live flow gets no fresh budget, so the next request stops it again.
//
// # Repairs
//
// [PlanRepair] runs one branch of a flow again while others go on, and applies a user's marks. A scheduled run has only
// one live job, so a second submit for it becomes a repair or is refused (keepOneLiveAttempt in
// coordinator/api/run_links.go). A file in which only steps that have started were edited is refused.
// A mark lets the steps after it go on, but other failed steps stay failed.
//
// A flow without a schedule may run several times at once on one day. So a submit is no repair if it has other
// parameters, variables or overrides. While no step has failed, neither is one that has no step in common with the
// flow, or that would give all its unfinished steps other variables.
package flow
