// SPDX-License-Identifier: Apache-2.0

package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/volley-batch/volley/coordinator/internal/provider"
	"github.com/volley-batch/volley/coordinator/internal/provider/shell"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	"github.com/volley-batch/volley/internal/text/shellscript"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Exit statuses of sysexits(3) and of the shell.
const (
	exitTemporary     = 75
	exitConfiguration = 78
	exitNotExecutable = 126
	exitNotFound      = 127
)

// listLine is LAUNCH [PHASE [NAME [REASON]]].
var listLine = lazyregexp.New(`^([a-z][a-z0-9-]{0,23})(?:\s+((?i)queued|started|ended)(?:\s+(\S+)\s*(.*))?)?$`)

type commandProvider struct {
	provider.Config
	lines *volleyv1.CommandProvider
}

// New returns the provider for cfg.Settings.Command.
func New(cfg provider.Config) (provider.Provider, error) {
	lines := cfg.Settings.GetCommand()
	if lines.GetStart() == "" || lines.GetList() == "" || lines.GetEnd() == "" {
		return nil, errors.New("a pool of commands needs --start, --list and --end")
	}
	return &commandProvider{cfg, lines}, nil
}

func (p *commandProvider) Offers(context.Context) ([]*volleyv1.Offer, error) {
	s := p.Settings
	return []*volleyv1.Offer{{Name: "machine", Size: s.GetSize(), PricePerHour: s.GetPricePerHour(), MaxRuntimeMs: s.GetMaxRuntimeMs()}}, nil
}

func (p *commandProvider) Describe(_ context.Context, r provider.Request) (string, error) {
	r.Token = shell.HiddenToken
	return fmt.Sprintf("# %s gets on standard input:\n%s", p.lines.GetStart(), p.bootScript(r)), nil
}

func (p *commandProvider) bootScript(r provider.Request) string {
	args := append([]string{cmp.Or(p.Settings.GetBinary(), "volley")}, r.WorkerArgs("-")...)
	return "#!/bin/sh\n" + shell.WorkerScript(p.Settings.GetSetup(), shell.Join(args...), r.Token)
}

// Try only lists: a start would cost money.
func (p *commandProvider) Try(ctx context.Context, _ provider.Request) error {
	if _, err := p.List(ctx); err != nil {
		return fmt.Errorf("%w: %w", provider.ErrSettings, err)
	}
	return nil
}

func (p *commandProvider) Start(ctx context.Context, r provider.Request) (provider.Status, error) {
	id := r.Launch.GetId()
	all, err := p.List(ctx)
	if err != nil {
		return provider.Status{}, err
	}
	if i := indexOfLaunch(all, id); i >= 0 {
		return all[i], nil
	}
	_, err = p.runLine(ctx, "--start", p.lines.GetStart(), r.Launch, p.bootScript(r))
	switch shell.ExitCode(err) {
	case exitTemporary:
		err = fmt.Errorf("%w: %w", provider.ErrNoCapacity, err)
	case exitConfiguration, exitNotExecutable, exitNotFound:
		err = fmt.Errorf("%w: %w", provider.ErrSettings, err)
	}
	return provider.Status{LaunchID: id, ProviderID: id, Phase: provider.Started}, err
}

func (p *commandProvider) List(ctx context.Context) (all []provider.Status, err error) {
	out, err := p.runLine(ctx, "--list", p.lines.GetList(), nil, "")
	if err != nil {
		return nil, err
	}
	phases := map[string]provider.Phase{"queued": provider.Queued, "": provider.Started, "started": provider.Started, "ended": provider.Ended}
	for line := range strings.Lines(out) {
		if line = strings.TrimSpace(line); line == "" {
			continue
		}
		m := listLine.FindStringSubmatch(line)
		if m == nil {
			return nil, fmt.Errorf("--list has printed %.100q: want LAUNCH [queued|started|ended [NAME [REASON]]]", line)
		}
		status := provider.Status{LaunchID: m[1], Phase: phases[strings.ToLower(m[2])], ProviderID: cmp.Or(shell.LastLines(m[3]), m[1]), Reason: shell.LastLines(m[4])}
		// With a line for each machine, the launch lasts as long as any of them.
		if i := indexOfLaunch(all, m[1]); i < 0 {
			all = append(all, status)
		} else if status.Phase == provider.Started || all[i].Phase == provider.Ended {
			all[i] = status
		}
	}
	return all, nil
}

func (p *commandProvider) End(ctx context.Context, launchID string) error {
	_, err := p.runLine(ctx, "--end", p.lines.GetEnd(), &volleyv1.Launch{Id: launchID}, "")
	if err != nil {
		// Most tools fail for a machine that is gone.
		if all, listErr := p.List(ctx); listErr == nil && indexOfLaunch(all, launchID) < 0 {
			return nil
		}
	}
	return err
}

func (p *commandProvider) Close() error { return nil }

func (p *commandProvider) runLine(ctx context.Context, flag, line string, launch *volleyv1.Launch, stdin string) (string, error) {
	env := append(os.Environ(), "VOLLEY_POOL_NAME="+p.Pool, "VOLLEY_POOL_TAG=volley-"+shell.Mark(p.Cluster, p.Pool),
		"VOLLEY_LAUNCH="+launch.GetId(), fmt.Sprint("VOLLEY_MACHINES=", launch.GetMachines()))
	out, err := shell.Run(ctx, env, strings.NewReader(stdin), "/bin/sh", "-c", shellscript.Strict(line))
	if err != nil {
		return "", fmt.Errorf("%s: %w", flag, err)
	}
	return out, nil
}

func indexOfLaunch(all []provider.Status, id string) int {
	return slices.IndexFunc(all, func(s provider.Status) bool { return s.LaunchID == id })
}
