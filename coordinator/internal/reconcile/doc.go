// SPDX-License-Identifier: Apache-2.0

// Package reconcile is the work queue of the leader's drivers. A driver has a function that reads the state of one
// object, journals what is due, and says when to look again. The queue calls it when the object has changed or that
// time has come, never twice at once for one object. Objects that wait cost no goroutine and no CPU.
//
// Times are those of the wall clock. A suspend of the machine or a step of its clock is noticed within five seconds.
package reconcile
