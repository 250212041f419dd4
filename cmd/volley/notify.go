// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func newNotifyCommand(a *app) *cobra.Command {
	return newCommandGroup(&cobra.Command{
		Use:   "notify COMMAND",
		Short: "Send messages about jobs to a chat, mail, a webhook, SNS or a command",
		Long: `A receiver is a named destination for messages. Operators create receivers; a job
asks for messages with "notify: NAME" in its file.`,
		Example: "  volley notify create ops --slack-url-file ~/.slack-url --on failed\n  volley notify test ops",
	}, newNotifyCreateCommand(a), newNotifyLsCommand(a), newNotifyTestCommand(a), newNotifyRmCommand(a))
}

func newNotifyLsCommand(a *app) *cobra.Command {
	c := &cobra.Command{
		Use:   "ls",
		Short: "List receivers, and what was sent to each",
		Long: `List the receivers. WAITING counts the events that are not delivered yet, FAILED the
messages that were given up. Only operators see destinations (-o wide) and errors.`,
		Args: cobra.NoArgs,
	}
	return listCommand(a, c, "receivers", receiverListing, func(ctx context.Context, s *session, _ []string) ([]*volleyv1.ReceiverStatus, error) {
		return s.Receivers(ctx)
	})
}

func receiverListing(now time.Time) render.Listing[*volleyv1.ReceiverStatus] {
	type row = *volleyv1.ReceiverStatus
	name := func(r row) string { return r.GetReceiver().GetName() }
	return render.Listing[row]{Name: name, Columns: []render.Column[row]{
		{Name: "NAME", Cell: name},
		{Name: "KIND", Sparse: true, Cell: func(r row) string { return render.DescribeChannel(r.GetReceiver().GetChannel()).Kind }},
		{Name: "TO", Wide: true, Cell: func(r row) string { return render.DescribeChannel(r.GetReceiver().GetChannel()).Destination }},
		{Name: "ON", Cell: func(r row) string { return strings.Join(r.GetReceiver().GetOn(), ",") }},
		{Name: "SENT", Right: true, Cell: func(r row) string { return render.Count(r.GetSent()) }},
		{Name: "WAITING", Right: true, Cell: func(r row) string { return render.Count(r.GetWaiting()) }},
		{Name: "FAILED", Right: true, Cell: func(r row) string { return render.Count(r.GetFailed()) }},
		{Name: "LAST SENT", Cell: func(r row) string { return render.Ago(r.GetLastSentAt(), now) }},
		{Name: "NEXT TRY", Sparse: true, Cell: func(r row) string { return describeNextTry(r, now) }},
		{Name: "ERROR", Sparse: true, Cell: row.GetLastError},
	}}
}

func describeNextTry(r *volleyv1.ReceiverStatus, now time.Time) string {
	switch {
	case r.GetGone():
		return "when created again"
	case r.GetNextTryAt() <= now.UnixMilli():
		return ""
	}
	return render.Until(time.UnixMilli(r.GetNextTryAt()).Sub(now), now)
}

func newNotifyTestCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use:               "test NAME",
		Short:             "Send a test message",
		Long:              "Have the coordinator send a test message once, and wait for the receiver's answer.",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: remoteCompleter(a, 1, offerReceivers),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.withSession(cmd.Context(), func(s *session) error {
				id, err := s.TestReceiver(cmd.Context(), args[0])
				if err == nil {
					a.printf("receiver %s has accepted message %s\n", args[0], id)
				}
				return err
			})
		},
	}
}

func newNotifyRmCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use:               "rm NAME...",
		Short:             "Delete receivers",
		Long:              "Delete receivers, and the messages that wait for them. One that a schedule names is refused.",
		Args:              cobra.MinimumNArgs(1),
		ValidArgsFunction: remoteCompleter(a, 0, offerReceivers),
		RunE: func(cmd *cobra.Command, args []string) error {
			return removeEach(cmd.Context(), a, args, func(s *session, name string) (string, error) {
				if err := s.DeleteReceiver(cmd.Context(), name); err != nil {
					return "", err
				}
				return "receiver " + name + " is deleted", nil
			})
		},
	}
}

func offerReceivers(ctx context.Context, s *session, args []string, prefix string) (list []cobra.Completion, err error) {
	receivers, err := s.Receivers(ctx)
	for _, r := range receivers {
		if name := r.GetReceiver().GetName(); strings.HasPrefix(name, prefix) && !slices.Contains(args, name) {
			list = append(list, name)
		}
	}
	return list, err
}
