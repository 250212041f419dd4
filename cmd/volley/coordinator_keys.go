// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func newKeysCommand(a *app) *cobra.Command {
	return newCommandGroup(&cobra.Command{
		Use:   "keys COMMAND",
		Short: "List and rotate the gossip keys",
		Long: `List and rotate the gossip encryption keys. All members share the same keys: they
send with one and accept all. Anyone with a key can read and forge gossip, although
no decision rests on gossip alone. Rotate the key when a machine is stolen or a
certificate is revoked.`,
		Example: "  volley coordinator keys ls\n  volley coordinator keys rotate",
	}, newKeysLsCommand(a), newKeysRotateCommand(a))
}

func newKeysLsCommand(a *app) *cobra.Command {
	c := &cobra.Command{
		Use:   "ls",
		Short: "List the keys and the members that lack them",
		Long: `List the gossip keys by fingerprint, with the members that do not have or do not
use each one yet.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return listKeys(cmd.Context(), a) },
	}
	a.outputFlag(c, "table", listFormats)
	return c
}

func listKeys(ctx context.Context, a *app) error {
	format, err := a.format()
	if err != nil {
		return err
	}
	return a.withCluster(ctx, func(c *client.Client) error {
		r, err := c.GossipKeys(ctx)
		if err != nil {
			return err
		}
		return printList(a, format, "keys", keyListing(time.Now()), render.Slice(r.GetKeys()))
	})
}

func keyListing(now time.Time) render.Listing[*volleyv1.GossipKeyInfo] {
	list := func(names []string) string {
		if len(names) == 0 {
			return "-"
		}
		return render.Clean(strings.Join(names, ","))
	}
	return render.Listing[*volleyv1.GossipKeyInfo]{
		Name: (*volleyv1.GossipKeyInfo).GetFingerprint,
		Columns: []render.Column[*volleyv1.GossipKeyInfo]{
			{Name: "KEY", Cell: (*volleyv1.GossipKeyInfo).GetFingerprint},
			{Name: "STATE", Cell: func(k *volleyv1.GossipKeyInfo) string {
				if k.GetInUse() {
					return "in use"
				}
				return "understood"
			}},
			{Name: "CREATED", Cell: func(k *volleyv1.GossipKeyInfo) string { return render.Ago(k.GetCreatedAt(), now) }},
			{Name: "LACKING", Cell: func(k *volleyv1.GossipKeyInfo) string { return list(k.GetLacking()) }},
			{Name: "NOT USING", Cell: func(k *volleyv1.GossipKeyInfo) string {
				if !k.GetInUse() {
					return "-"
				}
				return list(k.GetNotUsing())
			}},
		},
	}
}

type rotateOptions struct {
	wait  time.Duration
	force bool
}

func newKeysRotateCommand(a *app) *cobra.Command {
	var o rotateOptions
	c := &cobra.Command{
		Use:   "rotate",
		Short: "Replace the gossip key",
		Long: `Replace the gossip key in three steps: all members receive a new key, all send with
it, all drop the old one. Each step waits until it cuts off no member. Offline members
get the new key when they reconnect; revoked workers do not, and are not waited for.

Run it again to finish an interrupted rotation.`,
		Example: "  volley coordinator keys rotate",
		Args:    cobra.NoArgs,
		RunE:    func(cmd *cobra.Command, _ []string) error { return rotateKeys(cmd.Context(), a, o) },
	}
	f := c.Flags()
	durationFlag(f, &o.wait, "wait", time.Minute, "how long to wait for members before a step")
	f.BoolVar(&o.force, "force", false, "continue when --wait expires, even if members are cut off from gossip until they get the new key")
	return c
}

// rotatePoll is the interval at which a rotation checks whether all members are ready.
const rotatePoll = 200 * time.Millisecond

func rotateKeys(ctx context.Context, a *app, o rotateOptions) error {
	return a.withCluster(ctx, func(c *client.Client) error {
		r := keyRotation{out: a.out, err: a.err, c: c, o: o}
		for {
			done, err := r.runStep(ctx)
			if err != nil || done {
				return err
			}
		}
	})
}

// keyRotation is a key rotation that this command drives to its end.
type keyRotation struct {
	out, err io.Writer
	c        *client.Client
	o        rotateOptions
	began    bool
}

// nextStep returns the next step of the rotation, or 0.
func (r *keyRotation) nextStep(k *volleyv1.ListGossipKeysResponse) (step volleyv1.GossipKeyStep, waitFor []string) {
	keys := k.GetKeys()
	if len(keys) < 2 {
		if r.began {
			return 0, nil
		}
		return volleyv1.GossipKeyStep_GOSSIP_KEY_STEP_INSTALL, nil
	}
	newest := keys[0]
	for _, x := range keys[1:] {
		if x.GetCreatedAt() > newest.GetCreatedAt() {
			newest = x
		}
	}
	if newest.GetInUse() {
		return volleyv1.GossipKeyStep_GOSSIP_KEY_STEP_REMOVE, newest.GetNotUsing()
	}
	return volleyv1.GossipKeyStep_GOSSIP_KEY_STEP_USE, newest.GetLacking()
}

// runStep waits until the next step would cut off no member, and takes it.
func (r *keyRotation) runStep(ctx context.Context) (done bool, err error) {
	tick := time.NewTicker(rotatePoll)
	defer tick.Stop()
	limit := time.Now().Add(r.o.wait)
	for said := ""; ; {
		k, err := r.c.GossipKeys(ctx)
		if err != nil {
			return false, err
		}
		step, waitFor := r.nextStep(k)
		if step == 0 {
			fmt.Fprintf(r.out, "the gossip of %s uses key %s\n", render.Plural(int(k.GetMembers()), "member"), k.GetKeys()[0].GetFingerprint())
			return true, nil
		}
		if !r.began && step != volleyv1.GossipKeyStep_GOSSIP_KEY_STEP_INSTALL {
			fmt.Fprintln(r.err, "continuing the rotation that is under way")
		}
		r.began = true
		late := time.Now().After(limit)
		if len(waitFor) == 0 || late && r.o.force {
			err := r.c.ChangeGossipKeys(ctx, &volleyv1.ChangeGossipKeysRequest{Step: step, Revision: k.GetRevision(), Force: late && r.o.force})
			if err == nil {
				fmt.Fprintf(r.out, "%s\n", stepText(step))
				return false, nil
			}
			// Another command was faster, or a member has joined: check again.
			if client.Kind(err) != client.Refused || late {
				return false, err
			}
		} else if late {
			return false, &client.Error{Kind: client.Refused, Msg: fmt.Sprintf(
				"not all members are ready for the next step, to %s: %s; fix them and run this again, or continue without them with --force",
				stepPurpose(step), render.Clean(strings.Join(waitFor, ", ")))}
		} else if text := render.Clean(strings.Join(waitFor, ", ")); text != said {
			said = text
			fmt.Fprintf(r.err, "waiting to %s: %s\n", stepPurpose(step), text)
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return false, context.Cause(ctx)
		}
	}
}

func stepText(s volleyv1.GossipKeyStep) string {
	switch s {
	case volleyv1.GossipKeyStep_GOSSIP_KEY_STEP_INSTALL:
		return "new key created"
	case volleyv1.GossipKeyStep_GOSSIP_KEY_STEP_USE:
		return "all members send with the new key"
	default:
		return "old key removed"
	}
}

func stepPurpose(s volleyv1.GossipKeyStep) string {
	if s == volleyv1.GossipKeyStep_GOSSIP_KEY_STEP_USE {
		return "send with the new key"
	}
	return "remove the old key"
}
