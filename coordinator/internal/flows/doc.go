// SPDX-License-Identifier: Apache-2.0

// Package flows carries flows on in the leader. Package flow has the rules; this one gives them the clock, the results of
// steps and the planner's verdicts, and journals what they decide.
//
// The [Driver] holds nothing that the next leader needs. It works outside the engine's loop, on a [View] that may be out
// of date by the time it acts: the state refuses a decision that has been overtaken, and what overtook it wakes the flow again.
package flows
