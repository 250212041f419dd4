// SPDX-License-Identifier: Apache-2.0

// Package nodeaccounts tells the coordinator as which Unix accounts this worker can run tasks, and which of their homes it has.
//
// A new account is noticed within ten seconds, and a removed one within a minute. `volley identity bind` checks only the
// name, since the coordinator need not have the account.
//
// The coordinator names the accounts, because a directory server often cannot list its own. A [Reporter] belongs to one
// session. It looks them up again and again, so it notices an account that is added or removed.
//
// [Homes] looks into each home every ten seconds, and after each failed task. It has the account's rights, since root_squash
// leaves root none. An automounter therefore mounts the homes of all bound accounts, and keeps them mounted. A look that takes
// five seconds counts as a missing home, and is not repeated until it has ended. Only the coordinator knows whether a missing
// home matters.
//
// [Reporter.Run], [Reporter.Recheck] and [Homes.Look] block, and all methods are safe for concurrent use.
package nodeaccounts
