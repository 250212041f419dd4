// SPDX-License-Identifier: Apache-2.0

// Package receipts makes a call act once, although its client repeats it after the coordinator has exited or was killed.
//
// The client gives each call that writes a key. [Gate] puts the key into the handler's context, and the engine
// journals a receipt with the call's response in one batch with its command. A later call with that key gets this
// response, from this coordinator or from the next. A call without a receipt has changed nothing, and is carried out.
//
// A response without fields needs no code in its handler. Any other handler passes its response to
// engine.WithResponse, unless a second call changes nothing and answers alike. One whose change is not in the journal
// calls Engine.KeepReceipt after it. TestEveryWriteActsOnce in package coordinator
// fails for a method that is not accounted for.
//
// The receipts of all callers share one table, so only a coordinator without certificates, which has one user, has a
// Gate. A Gate is safe for concurrent use.
package receipts
