// SPDX-License-Identifier: Apache-2.0

package folder

import (
	"cmp"
	"fmt"
	"time"

	"github.com/volley-batch/volley/embedded"
	"github.com/volley-batch/volley/internal/sys/dirlock"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// addWaitNotices has the user told why opening or closing the folder takes long.
func addWaitNotices(config *embedded.Config, notices Notices) {
	dir := config.Dir
	config.OnUnresponsive = func(pid int) {
		notices.Note(embedded.UnresponsiveOwnerText(dir, pid) + "; waiting (Ctrl-C to stop)")
	}
	config.OnOwnerSilent = func(owner dirlock.Holder, left time.Duration) {
		notices.Note(fmt.Sprintf("%s was in use by %s, which shows no sign of life; taking it over in %s (Ctrl-C to stop)", dir, owner, render.Duration(left.Round(time.Second))))
	}
	config.OnImagesBusy = func() { notices.Note("`volley image` is at work in " + dir + "; waiting (Ctrl-C to stop)") }
	config.OnUndelivered = func(r *volleyv1.ReceiverStatus) { notices.OnWarnings(undeliveredWarning(r)) }
	config.OnMigration = noteMigration(notices.Note)
}

func undeliveredWarning(r *volleyv1.ReceiverStatus) *volleyv1.Finding {
	name := r.GetReceiver().GetName()
	text := fmt.Sprintf("a message to %s was not delivered: %s", name, cmp.Or(r.GetLastError(), "no answer yet"))
	if r.GetWaiting() == 0 {
		return finding.MessageNotDelivered.NewWithRemedy(name, text, "")
	}
	return finding.MessageNotDelivered.New(name, text)
}

// noteMigration reports the one-time migration of an older directory.
func noteMigration(note func(string)) func(moved, total uint64) {
	const every = 2 * time.Second
	next := time.Now().Add(every)
	return func(moved, total uint64) {
		if time.Now().After(next) {
			next = time.Now().Add(every)
			note(fmt.Sprintf("one-time migration of earlier jobs' results into files: %s of %s", render.Bytes(int64(moved)), render.Bytes(int64(total))))
		}
	}
}
