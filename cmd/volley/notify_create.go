// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/volley-batch/volley/internal/job/notifykind"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func newNotifyCreateCommand(a *app) *cobra.Command {
	var o receiverOptions
	c := &cobra.Command{
		Use:   "create NAME",
		Short: "Create or replace a receiver",
		Long: `Create a receiver with one of --slack-url-file, --teams-url-file, --discord-url-file,
--url, --mail, --sns and --command.
One of the same name is replaced, and its waiting messages go to the new destination.

The coordinator sends the messages: files and commands are those of its machine. It
reads files with secrets at each try, and stores only their paths.`,
		Example: `  volley notify create me --on ended --command 'notify-send -- "$VOLLEY_SUBJECT"'
  volley notify create ops --slack-url-file ~/.slack-url --on failed,node
  volley notify create ci --url https://ci.example.com/hook --secret-file ~/.hook-key
  volley notify create ann --mail ann@example.com --smtp relay.example.com:587`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			receiver, err := o.buildReceiver(cmd.Flags(), args[0])
			if err != nil {
				return err
			}
			return withSettings(cmd.Context(), a, func(s *session) error { return putReceiver(cmd.Context(), a, s, receiver) })
		},
	}
	o.register(c)
	return c
}

func putReceiver(ctx context.Context, a *app, s *session, r *volleyv1.Receiver) error {
	replaced, err := s.PutReceiver(ctx, r)
	if err != nil {
		return err
	}
	verb := "created"
	if replaced {
		verb = "replaced"
	}
	a.printf("receiver %s is %s; try it with `volley notify test %[1]s`\n", r.GetName(), verb)
	if len(r.GetOn()) == 0 && r.GetChannel().GetFormat() != "aws" {
		a.printf("it gets messages about jobs with `notify: %s`; with --on, about all jobs\n", r.GetName())
	}
	return nil
}

// receiverOptions are the flags of `volley notify create`.
type receiverOptions struct {
	on      []string
	format  string
	console string
	slack   volleyv1.SlackChannel
	teams   volleyv1.ChatChannel
	discord volleyv1.ChatChannel
	webhook volleyv1.WebhookChannel
	mail    volleyv1.MailChannel
	sns     volleyv1.SnsChannel
	command volleyv1.CommandChannel
}

func (o *receiverOptions) register(c *cobra.Command) {
	const formats, tlsModes = "cloudevents, aws or text", "starttls, tls or none"
	f, kinds := c.Flags(), strings.Join(notifykind.OfReceivers(), ", ")
	textFlag := func(to *string, name, usage string) { f.Var((*nonEmptyString)(to), name, usage) }
	f.StringArrayVar(&o.on, "on", nil, "`events` that it gets without a job's asking: "+kinds)
	textFlag(&o.format, "format", formats+" (default cloudevents for --url, else text)")
	textFlag(&o.slack.UrlFile, "slack-url-file", "post to the incoming webhook of Slack whose URL is in this `file`")
	textFlag(&o.teams.UrlFile, "teams-url-file", "post to the workflow of Microsoft Teams whose URL is in this `file`")
	textFlag(&o.discord.UrlFile, "discord-url-file", "post to the webhook of Discord whose URL is in this `file`")
	textFlag(&o.console, "console-url", "add links to the console that the readers have at this `URL`, such as http://127.0.0.1:7490")
	textFlag(&o.webhook.Url, "url", "post to this `URL`")
	textFlag(&o.webhook.SecretFile, "secret-file", "sign posts to --url with the secret in this `file`; two lines during a rotation")
	f.StringArrayVar(&o.mail.To, "mail", nil, "send mail to these `addresses`")
	textFlag(&o.mail.From, "mail-from", "the sender's `address` (default --smtp-user if it is an address, else volley@HOSTNAME)")
	textFlag(&o.mail.Server, "smtp", "the mail server, `HOST:PORT` (default localhost:25)")
	textFlag(&o.mail.Tls, "smtp-tls", tlsModes+" (default tls on port 465, none on localhost, else starttls)")
	textFlag(&o.mail.User, "smtp-user", "log in to the mail server with this `name`")
	textFlag(&o.mail.PasswordFile, "smtp-password-file", "the `file` with the password of --smtp-user")
	textFlag(&o.mail.OauthFile, "smtp-oauth-file", "log in as --smtp-user with the OAuth client in this JSON `file`")
	textFlag(&o.sns.TopicArn, "sns", "publish to the SNS topic with this `ARN`")
	textFlag(&o.sns.Endpoint, "sns-endpoint", "the `URL` of SNS (default that of the topic's region)")
	textFlag(&o.command.Run, "command", "run this shell `line` with the message on standard input, and in $VOLLEY_SUBJECT and $VOLLEY_TEXT")
	completeWords(c, "on", kinds)
	completeWords(c, "format", formats)
	completeWords(c, "smtp-tls", tlsModes)
}

func (o *receiverOptions) buildReceiver(f *pflag.FlagSet, name string) (*volleyv1.Receiver, error) {
	on, err := notifykind.Parse(o.on, notifykind.OfReceivers())
	if err != nil {
		return nil, usagef("--on: %w", err)
	}
	channel, err := o.chooseChannel(f)
	if err != nil {
		return nil, err
	}
	channel.Format, o.mail.Tls = strings.ToLower(o.format), strings.ToLower(o.mail.Tls)
	for _, flag := range []string{"slack-url-file", "teams-url-file", "discord-url-file", "secret-file", "smtp-password-file", "smtp-oauth-file"} {
		err = cmp.Or(err, resolveSecretPath(f, flag))
	}
	return &volleyv1.Receiver{Name: name, Channel: channel, On: on, ConsoleUrl: o.console}, err
}

// chooseChannel returns the one channel whose flags are given.
func (o *receiverOptions) chooseChannel(f *pflag.FlagSet) (*volleyv1.Channel, error) {
	var chosen []*volleyv1.Channel
	for _, kind := range []struct {
		flag        string
		channel     *volleyv1.Channel
		detailFlags []string
	}{
		{"slack-url-file", &volleyv1.Channel{Kind: &volleyv1.Channel_Slack{Slack: &o.slack}}, nil},
		{"teams-url-file", &volleyv1.Channel{Kind: &volleyv1.Channel_Teams{Teams: &o.teams}}, nil},
		{"discord-url-file", &volleyv1.Channel{Kind: &volleyv1.Channel_Discord{Discord: &o.discord}}, nil},
		{"url", &volleyv1.Channel{Kind: &volleyv1.Channel_Webhook{Webhook: &o.webhook}}, []string{"secret-file"}},
		{"mail", &volleyv1.Channel{Kind: &volleyv1.Channel_Mail{Mail: &o.mail}}, []string{"mail-from", "smtp", "smtp-tls", "smtp-user", "smtp-password-file", "smtp-oauth-file"}},
		{"sns", &volleyv1.Channel{Kind: &volleyv1.Channel_Sns{Sns: &o.sns}}, []string{"sns-endpoint"}},
		{"command", &volleyv1.Channel{Kind: &volleyv1.Channel_Command{Command: &o.command}}, nil},
	} {
		if f.Changed(kind.flag) {
			chosen = append(chosen, kind.channel)
		} else if i := slices.IndexFunc(kind.detailFlags, f.Changed); i >= 0 {
			return nil, usagef("--%s needs --%s", kind.detailFlags[i], kind.flag)
		}
	}
	if len(chosen) != 1 {
		return nil, usagef("notify create wants exactly one of --slack-url-file, --teams-url-file, --discord-url-file, --url, --mail, --sns and --command")
	}
	return chosen[0], nil
}

// resolveSecretPath makes the path in a flag absolute. Its errors do not quote a secret that was given in its place.
func resolveSecretPath(f *pflag.FlagSet, flag string) error {
	path := f.Lookup(flag).Value.String()
	switch {
	case path == "":
		return nil
	case strings.Contains(path, "://"), strings.HasPrefix(path, "whsec_"):
		return usagef("--%s wants the path of a file that holds the secret, not the secret itself", flag)
	}
	absolute, err := filepath.Abs(path)
	if err != nil {
		return err
	}
	return f.Set(flag, absolute)
}
