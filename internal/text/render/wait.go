// SPDX-License-Identifier: Apache-2.0

package render

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Waits describes Job.waits: "3 tasks wait for disk space on node a: …; 1 task waits for …".
func Waits(waits []*volleyv1.Wait, now time.Time) string {
	clauses := make([]string, len(waits))
	for i, w := range waits {
		verb := " wait "
		if w.GetTasks() == 1 {
			verb = " waits "
		}
		clauses[i] = Plural(w.GetTasks(), "task") + verb + WaitCause(w, now)
	}
	return strings.Join(clauses, "; ")
}

// WaitCause completes the words "it waits". It has times of day and no durations, so it stays the same while the wait lasts,
// except for the progress of a preparation.
func WaitCause(w *volleyv1.Wait, now time.Time) string {
	text := "on node " + w.GetNode()
	switch w.GetKind() {
	case volleyv1.WaitKind_WAIT_KIND_OUTPUT_STORE:
		text += " to store outputs"
	case volleyv1.WaitKind_WAIT_KIND_CHECKPOINT_STORE:
		text += " for the store of checkpoints"
	case volleyv1.WaitKind_WAIT_KIND_INPUTS:
		text += " for input files"
	case volleyv1.WaitKind_WAIT_KIND_PREPARATION:
		return "for " + Preparation(w)
	case volleyv1.WaitKind_WAIT_KIND_DISK:
		text = "for disk space " + text
	case volleyv1.WaitKind_WAIT_KIND_PAUSE:
		text = "for " + describePause(w)
	default: // a kind of a newer version
	}
	if w.GetUntil() > 0 {
		text += " until " + timeOfDay(w.GetUntil(), now)
	} else if w.GetSince() > 0 {
		text += ", since " + timeOfDay(w.GetSince(), now)
	}
	if w.GetDetail() != "" {
		text += ": " + w.GetDetail()
	}
	return Clean(text)
}

// describePause names the cause of a wait of WAIT_KIND_PAUSE.
func describePause(w *volleyv1.Wait) string {
	limit := "limit " + w.GetLimit()
	if w.GetKey() != "" {
		limit += " (" + w.GetKey() + ")"
	}
	switch {
	case w.GetSpent():
		return limit + ", whose budget of " + w.GetRate() + " is used up"
	case w.GetRate() != "":
		return "the rate " + w.GetRate() + " of " + limit
	case w.GetKey() != "":
		return w.GetKey() + ", which has asked for a pause"
	}
	return "a pause under " + limit
}

// Preparation describes a wait of WAIT_KIND_PREPARATION: "node a: fetching input files, 512 MiB of 2 GiB".
func Preparation(w *volleyv1.Wait) string {
	text := "node " + w.GetNode() + ": " + cmp.Or(w.GetDetail(), "preparing the job")
	if done, total := w.GetDoneBytes(), w.GetTotalBytes(); total > 0 {
		text += ", " + Bytes(min(done, total)) + " of " + Bytes(total)
	} else if done > 0 {
		text += ", " + Bytes(done)
	}
	return Clean(text)
}

// timeOfDay adds the date to a time in Unix milliseconds that is far from now.
func timeOfDay(ms int64, now time.Time) string {
	at := time.UnixMilli(ms).UTC()
	if at.Sub(now).Abs() >= 12*time.Hour {
		return at.Format("15:04 UTC on 2 January")
	}
	return at.Format("15:04:05 UTC")
}

// WaitRemedy says what ends a wait.
func WaitRemedy(w *volleyv1.Wait) string {
	switch w.GetKind() {
	case volleyv1.WaitKind_WAIT_KIND_PREPARATION:
		return "the tasks start by themselves"
	case volleyv1.WaitKind_WAIT_KIND_DISK:
		if strings.Contains(w.GetDetail(), "/volley-launched-") { // such a directory has no jobs of earlier runs
			return "free some space there, or give the pool's workers a folder on a larger disk with --worker-arg=--data=DIR"
		}
		return "free some space there (`volley du` shows which jobs hold it, `volley rm` deletes them); the tasks then start by themselves"
	case volleyv1.WaitKind_WAIT_KIND_PAUSE:
		if w.GetRate() != "" {
			return fmt.Sprintf("the tasks go on by themselves then; `volley limit set %s` can allow more", Clean(w.GetLimit()))
		}
		return fmt.Sprintf("the tasks go on by themselves; `volley limit show %s` has the details, and `volley limit resume %[1]s` ends a pause", Clean(w.GetLimit()))
	case volleyv1.WaitKind_WAIT_KIND_OUTPUT_STORE:
		return "repair the store, or free space in it or on the coordinator's disk (`volley rm` deletes jobs that have ended); the worker keeps the files and tries again"
	default:
		return "check the store and the network; the worker keeps trying, and its log has the answers"
	}
}

// WaitTier returns the tier of an explanation whose main reason is w.
func WaitTier(w *volleyv1.Wait) volleyv1.WaitTier {
	switch w.GetKind() {
	case volleyv1.WaitKind_WAIT_KIND_PAUSE:
		return volleyv1.WaitTier_WAIT_TIER_LIMIT
	case volleyv1.WaitKind_WAIT_KIND_DISK, volleyv1.WaitKind_WAIT_KIND_OUTPUT_STORE:
		return volleyv1.WaitTier_WAIT_TIER_CAPACITY
	default:
		return volleyv1.WaitTier_WAIT_TIER_DISPATCHING
	}
}

// PausedKeys has a line for each of the first of LimitInfo.paused_keys, and one that counts the others.
func PausedKeys(l *volleyv1.LimitInfo, most int, now time.Time) (lines []string) {
	for i, p := range l.GetPausedKeys() {
		if i == most {
			return append(lines, fmt.Sprintf("and %d more", len(l.GetPausedKeys())-most))
		}
		left := max(time.UnixMilli(p.GetUntil()).Sub(now).Round(time.Second), time.Second)
		lines = append(lines, Clean(fmt.Sprintf("%s until %s (%s left): %s", cmp.Or(p.GetKey(), "(hidden)"),
			timeOfDay(p.GetUntil(), now), Duration(left), cmp.Or(p.GetReason(), "its server has refused a request"))))
	}
	return lines
}

// StoreTrouble says in a few words why a store takes no checkpoints.
func StoreTrouble(t volleyv1.StoreTrouble) string {
	switch t {
	case volleyv1.StoreTrouble_STORE_TROUBLE_AWAY:
		return "it does not answer"
	case volleyv1.StoreTrouble_STORE_TROUBLE_DENIED:
		return "access denied"
	case volleyv1.StoreTrouble_STORE_TROUBLE_NO_BUCKET:
		return "no such bucket"
	case volleyv1.StoreTrouble_STORE_TROUBLE_FULL:
		return "no room left"
	case volleyv1.StoreTrouble_STORE_TROUBLE_UNSUPPORTED:
		return "unsupported operation"
	default:
		return Enum(t) // a value from a newer version
	}
}
