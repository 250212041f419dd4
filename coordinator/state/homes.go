// SPDX-License-Identifier: Apache-2.0

package state

import (
	"cmp"

	"github.com/volley-batch/volley/internal/job/workerneed"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
)

// homeKey names an account among the workers that are expected to have the same homes: all permanent ones, or the
// launched ones of a pool. Machines that a cloud starts seldom have the homes of a lab.
type homeKey struct {
	account    string
	isLaunched bool
	pool       string
}

func homeKeyOf(w *Worker, account string) homeKey {
	if w.IsLaunched() {
		return homeKey{account, true, w.Pool()}
	}
	return homeKey{account: account}
}

// homeCache has the answers of findHomeHolder as of a value of State.WorkerChanges. It is no part of the state: reads fill it.
type homeCache struct {
	holders map[homeKey]*Worker
	asOf    uint64
}

// hasHome is also true of a permanent node that is away, or its reboot would send the queue to the broken ones.
func hasHome(w *Worker, account string) bool {
	return w.unixAccounts.byName[account].GetHasHome() && (!w.isAway() || !w.IsLaunched())
}

// mayHaveHome reports whether the worker is about to say if it has the home.
func mayHaveHome(w *Worker, account string) bool {
	return !w.isAway() && w.unixAccounts.byName[account] == nil && workerneed.FormatOf(w.Hello) >= FormatFaults
}

// findHomeHolder returns a worker that has the home, a ready one if possible, or else one that may have it, or nil.
func findHomeHolder(workers []*Worker, key homeKey) *Worker {
	var outOfUse, undecided *Worker
	for _, w := range workers {
		switch {
		case homeKeyOf(w, key.account) != key:
		case hasHome(w, key.account) && w.Status == NodeReady:
			return w
		case hasHome(w, key.account):
			outOfUse = w
		case mayHaveHome(w, key.account):
			undecided = w
		}
	}
	return cmp.Or(outOfUse, undecided)
}

// holderOfMissingHome returns the worker because of which w gets no tasks of the account; nil: w has the home, or none has.
func holderOfMissingHome(w *Worker, account string) *Worker {
	if len(w.unixAccounts.withoutHome) == 0 || w.unixAccounts.byName[account].GetMissingHome() == "" {
		return nil
	}
	t := w.pools.workers
	if t.homes.holders == nil || t.homes.asOf != t.free.changes {
		t.homes = homeCache{holders: map[homeKey]*Worker{}, asOf: t.free.changes}
	}
	key := homeKeyOf(w, account)
	holder, isKnown := t.homes.holders[key]
	if !isKnown {
		holder = findHomeHolder(t.listed, key)
		t.homes.holders[key] = holder
	}
	return holder
}

// describeMissingHome says why the worker gets no tasks of an account that it has, or returns "".
func describeMissingHome(w *Worker, account string) string {
	holder := holderOfMissingHome(w, account)
	if holder == nil {
		return ""
	}
	text := "its home " + w.unixAccounts.byName[account].GetMissingHome()
	switch {
	case !hasHome(holder, account):
		return text + ", and " + holder.Name() + " has not looked for it yet"
	case holder.isAway():
		return text + ", while " + holder.Name() + " had it, which counts until `volley node rm " + holder.Name() + "`"
	}
	return text + ", while " + holder.Name() + " has it"
}

// countMissingHomes counts the homes that the worker lacks and another has.
func countMissingHomes(w *Worker) (n uint32) {
	for _, account := range w.unixAccounts.withoutHome {
		if holder := holderOfMissingHome(w, account); holder != nil && hasHome(holder, account) {
			n++
		}
	}
	return n
}

// DropFaults removes what FormatFaults adds from an entry. A closed node then only drains, and all nodes count as having all homes.
func DropFaults(e *journalv1.Entry) {
	if d := e.GetWorkerDrain(); d != nil {
		d.Fault = ""
	}
	for _, a := range e.GetWorkerAccounts().GetAccounts().GetAccounts() {
		a.HasHome = false
		a.MissingHome = ""
	}
}
