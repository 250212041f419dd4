// SPDX-License-Identifier: Apache-2.0

package console

import (
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

type receiverRow struct {
	*volleyv1.ReceiverStatus
	// Kind is shown without the destination, since an address or a command may hold a secret.
	Kind string
}

func readNotifications(r *request) (*page, error) {
	receivers, err := r.client.Receivers(r.Context())
	rows := make([]receiverRow, len(receivers))
	for i, s := range receivers {
		rows[i] = receiverRow{s, render.DescribeChannel(s.GetReceiver().GetChannel()).Kind}
	}
	return &page{Template: "notifications.html", Title: r.T("Notifications"), Data: newListPage(r, rows, pagedRows)}, err
}

func sendTestNotification(r *request) (next, notice string, err error) {
	_, err = r.client.TestReceiver(r.Context(), r.FormValue("name"))
	return "notifications", r.T("The test message was delivered."), err
}
