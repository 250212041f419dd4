// SPDX-License-Identifier: Apache-2.0

package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/cluster/audit"
	"github.com/volley-batch/volley/internal/text/render"
)

func newAuditCommand(a *app) *cobra.Command {
	verify := newAuditVerifyCommand(a)
	c := newCommandGroup(&cobra.Command{
		Use:   "audit COMMAND",
		Short: "Show or verify a coordinator's audit log",
		Long: `Each coordinator records the changes that it executed and the calls that it refused
in audit/ of its data directory, as hash-chained JSON lines. These commands read the
files directly; the coordinator need not be running.`,
		Example: "  volley audit verify --data /var/lib/volley\n  volley audit show --data /var/lib/volley --refused",
	}, verify, newAuditShowCommand(a))
	// This command runs no task, so statuses 0 and 1 need other texts.
	verify.Long = strings.NewReplacer("all succeeded", "the chain is intact", "some task failed", "the log was altered").Replace(verify.Long)
	return c
}

func newAuditVerifyCommand(a *app) *cobra.Command {
	var data string
	var anchors []string
	c := &cobra.Command{
		Use:   "verify --data DIR",
		Short: "Detect changed, removed or inserted lines",
		Long: `Verify the hash chain of the audit log and report the first line that breaks it.

Anyone who can write to the directory could rewrite the rest of the chain. To detect
that, store the printed anchor on another machine and pass it to --anchor next time.`,
		Example: "  volley audit verify --data /var/lib/volley\n  volley audit verify --data /var/lib/volley --anchor 1042:9f86d0…",
		Args:    cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			if data == "" {
				return usagef("--data is missing: name the directory of the coordinator's state")
			}
			var want []audit.Anchor
			for _, text := range anchors {
				anchor, err := audit.ParseAnchor(text)
				if err != nil {
					return usagef("--anchor: %w", err)
				}
				want = append(want, anchor)
			}
			r, err := audit.Verify(filepath.Join(data, auditDir), want...)
			if _, ok := errors.AsType[*audit.ChainError](err); ok || errors.Is(err, audit.ErrAnchor) {
				fmt.Fprintf(a.err, "%s %v\n", a.errStyle().Red("volley: the audit log was altered:"), err)
				return errTaskFailed
			}
			if errors.Is(err, audit.ErrAnchorTrimmed) {
				fmt.Fprintf(a.err, "%s %v; verify more often, or raise --audit-space\n", a.errStyle().Red("volley: the audit log cannot be verified:"), err)
				return errTaskFailed
			}
			if err != nil {
				return auditError(data, err)
			}
			a.printf("%s in %s, from line %d: the chain is intact\n", render.Plural(r.Lines, "line"), render.Plural(r.Files, "file"), r.First)
			if r.Torn {
				a.printf("the last line is incomplete: it is being written, or its coordinator was killed\n")
			}
			if r.Lines > 0 {
				a.printf("anchor %s\n", r.Head)
			}
			return nil
		},
	}
	c.Flags().StringVar(&data, "data", "", "state `directory` of the coordinator (required)")
	c.Flags().StringArrayVar(&anchors, "anchor", nil, "`anchor` printed by an earlier verify, which must still be in the chain (repeatable)")
	return c
}

func auditError(data string, err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return &client.Error{Kind: client.NotFound, Err: err, Msg: fmt.Sprintf("there is no audit log in %s: is it the data directory of a coordinator that listens on the network?", data)}
	}
	return err
}

type auditFilter struct {
	data, who, method string
	refused           bool
	last              int
}

func (f auditFilter) matches(e audit.Entry) bool {
	return strings.Contains(e.Who, f.who) && strings.Contains(strings.ToLower(e.Method), strings.ToLower(f.method)) && (!f.refused || e.Refused())
}

func newAuditShowCommand(a *app) *cobra.Command {
	var f auditFilter
	c := &cobra.Command{
		Use:     "show --data DIR",
		Short:   "Print the audit log",
		Long:    "Print the audit log, oldest first. -o json prints the lines as they are.",
		Example: "  volley audit show --data /var/lib/volley --who admin/ann --last 20\n  volley audit show --data /var/lib/volley --method token",
		Args:    cobra.NoArgs,
		RunE:    func(*cobra.Command, []string) error { return showAudit(a, f) },
	}
	c.Flags().StringVar(&f.data, "data", "", "state `directory` of the coordinator (required)")
	c.Flags().StringVar(&f.who, "who", "", "only calls by identities whose `role/name` contains this text")
	c.Flags().StringVar(&f.method, "method", "", "only calls whose `method` contains this text")
	c.Flags().BoolVar(&f.refused, "refused", false, "only refused calls")
	c.Flags().IntVarP(&f.last, "last", "n", 0, "print only the last `N` lines; 0: all")
	a.outputFlag(c, "table", "table or json")
	return c
}

func showAudit(a *app, f auditFilter) error {
	switch {
	case f.data == "":
		return usagef("--data is missing: name the directory of the coordinator's state")
	case f.last < 0:
		return usagef("--last %d: want a number from 1, or 0 for all", f.last)
	case a.output != "table" && a.output != "json":
		return usagef("output format %q: want table or json", a.output)
	}
	var kept []audit.Entry
	for e, err := range audit.Read(filepath.Join(f.data, auditDir)) {
		if err != nil {
			return auditError(f.data, err)
		}
		if !f.matches(e) {
			continue
		}
		if f.last == 0 {
			if err := printAudit(a, e); err != nil {
				return err
			}
			continue
		}
		if kept = append(kept, e); len(kept) > f.last {
			kept = kept[1:]
		}
	}
	for _, e := range kept {
		if err := printAudit(a, e); err != nil {
			return err
		}
	}
	return nil
}

func printAudit(a *app, e audit.Entry) error {
	if a.output == "json" {
		b, err := json.Marshal(e)
		if err == nil {
			_, err = fmt.Fprintf(a.out, "%s\n", b)
		}
		return err
	}
	_, method, _ := strings.Cut(strings.TrimPrefix(e.Method, "/volley.v1."), "/")
	if method == "" {
		method = e.Method
	}
	from := e.From
	if e.Via != "" {
		from += " via " + e.Via
	}
	text := fmt.Sprintf("%s  %-24s %-16s %-18s", render.Time(e.Time.UnixMilli()), render.Clean(e.Who), render.Clean(method), render.Clean(e.Code))
	if e.Object != "" {
		text += " " + render.Clean(e.Object)
	}
	if e.Detail != "" {
		text += " " + render.Clean(e.Detail)
	}
	if from != "" {
		text += " (" + render.Clean(from) + ")"
	}
	_, err := fmt.Fprintln(a.out, text)
	return err
}
