// SPDX-License-Identifier: Apache-2.0

// Package gossip tracks the members of the cluster and their metadata. It wraps
// hashicorp/memberlist (SWIM). Every coordinator and worker is a member, the
// address of any one is enough to find all others, and a new leader is found
// without configuration.
//
// # Hints, never authority
//
// Everything that this package reports is a hint. It may be late, it may be
// wrong during a partition, and any holder of the shared gossip key can forge
// it, so one stolen worker could declare others dead. Gossip must never decide
// to move work; only a worker's lease with the coordinator does. A hint may
// only trigger an earlier check: a suspected worker is probed over its own
// session, and its answer counts.
//
// # Identity
//
// A member has a permanent id, and an epoch that grows with every start of its
// process. memberlist sees both as one name ("id#epoch"), so a restarted
// process is a new member to it. Stale "dead" messages about its predecessor
// cannot affect it, even when a whole cluster restarts with other addresses.
// Members returns one Member per id: the live process, or else the newest.
//
// # What a member publishes
//
// Meta travels with the membership itself and takes at most 512 bytes. Hint
// takes at most 256 bytes, the last one wins, and it is rate-limited. Two
// things are sent at once: a change of leadership, and, once per rate-limit
// interval, the marks of a checkpoint that a worker begins to restore. Meta and
// Hint are versioned; a member with an unknown version is listed with that
// version and no content.
//
// # Time and order
//
// With the default interval of half a second, a dead member is suspected after
// about a second and declared dead after about five, with seven members as with
// five hundred. memberlist does not expose its suspicions, so this package has
// its own: a member that misses one probe is probed again at once, and a second
// miss is broadcast, first to the suspect so that it can refute it. A suspicion
// that is neither refuted nor confirmed expires.
//
// Events are delivered from one goroutine, in the order in which this node
// learnt of them. A slow receiver blocks nothing: the backlog is merged per
// member, so each member's last event is always delivered, but transitions in
// between may be missing. There are no events about the node itself, and none
// after Close has returned.
//
// A partition heals even if it lasts longer than memberlist remembers dead
// members, because every node keeps contacting its seeds and one dead member at
// a time.
//
// # Security
//
// Every packet and stream is encrypted (AES-256-GCM) and bound to the label,
// the cluster's id, which is sent in the clear. Anything else is refused, and
// logged once a minute per source. Replayed packets have no effect, since all
// messages have sequence numbers.
//
// Keys are rotated without a gap: install the new key on all nodes, use it on
// all, then remove the old one from all. Lacking lists the members that do not
// have a key yet. All members share the key, so whoever takes it from one
// worker can impersonate any member; that is why gossip decides nothing. The
// two messages known to crash a bare memberlist are filtered out. An
// unauthenticated peer can occupy only a bounded number of streams and bytes.
//
// # In a process
//
// Membership is the Node of a process with a data directory. It opens once it
// has keys, which may come later, and keeps two files: gossip.keys, the
// keyring, and gossip.json, the members' last addresses. With them a restarted
// process finds the others even if all but one have moved.
//
// # Blocking
//
// Open binds the ports and returns; joining goes on in the background until it
// succeeds. Members, Leader, Update and Hint do not block on the network. Leave
// waits until others are notified or its context ends. Close ends all
// goroutines of this package; those of memberlist end within a few intervals.
package gossip
