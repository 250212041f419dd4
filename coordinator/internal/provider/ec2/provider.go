// SPDX-License-Identifier: Apache-2.0

package ec2

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/volley-batch/volley/coordinator/internal/provider"
	"github.com/volley-batch/volley/internal/aws/ec2account"
	"github.com/volley-batch/volley/internal/cluster/spending"
	"github.com/volley-batch/volley/internal/data/objstore/s3store"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

type fleetProvider struct {
	cfg       provider.Config
	client    *client
	inventory inventory
	consoles  consoleReader
	fallbacks fallbackLog
	// ledger is nil until the account is known.
	ledger *spending.Ledger
	// logins is used only by a managed pool.
	logins *loginKeeper
	// template is the one that the latest offers were made for.
	template atomic.Pointer[template]
}

// New returns a provider that finds credentials and endpoints as the AWS CLI does.
func New(cfg provider.Config) (provider.Provider, error) {
	return NewWithAWS(cfg, func(ctx context.Context) (aws.Config, error) {
		return s3store.LoadAWSConfig(ctx, cfg.Settings.GetEc2().GetRegion())
	})
}

// NewWithAWS returns a provider that takes region, credentials and HTTP client from loadConfig.
func NewWithAWS(cfg provider.Config, loadConfig func(context.Context) (aws.Config, error)) (provider.Provider, error) {
	if err := checkSettings(cfg.Settings); err != nil {
		return nil, err
	}
	c := newClient(loadConfig)
	return &fleetProvider{
		cfg: cfg, client: c, logins: newLoginKeeper(cfg),
		inventory: inventory{client: c, cluster: cfg.Cluster, pool: cfg.Pool, recent: map[string]recentInstance{}},
		consoles:  consoleReader{client: c, reasons: map[string]string{}},
	}, nil
}

func (p *fleetProvider) Offers(ctx context.Context) ([]*volleyv1.Offer, error) {
	t, err := readTemplate(ctx, p.client, p.cfg.Settings.GetEc2())
	if err != nil {
		return nil, err
	}
	p.template.Store(t)
	return readOffers(ctx, p.client, p.cfg.Settings, t)
}

func (p *fleetProvider) isManaged() bool { return p.cfg.Settings.GetEc2().GetManaged() != nil }

// prepareFleet makes the keys of a managed launch only if it isReal.
func (p *fleetProvider) prepareFleet(ctx context.Context, r provider.Request, network networkChoice, isReal bool) (_ url.Values, err error) {
	t := p.template.Load()
	if t == nil || t.ID == "" && isReal {
		if t, err = readTemplate(ctx, p.client, p.cfg.Settings.GetEc2()); err != nil {
			return nil, err
		}
		p.template.Store(t)
	}
	var userData string
	switch {
	case !p.isManaged():
		userData, err = joinUserData(t.UserData, bootScript(p.cfg.Settings, r))
	case isReal && t.ID == "":
		err = settingsError("launch template %s was removed: `volley run --on ec2` makes it again", p.cfg.Settings.GetEc2().GetLaunchTemplate())
	case isReal:
		userData, err = p.logins.prepareLaunch(ctx, r)
	}
	if err != nil {
		return nil, err
	}
	managed := p.cfg.Settings.GetEc2().GetManaged()
	form, err := newFleetForm(p.cfg, t, network.narrowRequest(managed, r), userData)
	if err == nil {
		network.changeForm(form, managed, t)
	}
	return form, err
}

func (p *fleetProvider) Describe(ctx context.Context, r provider.Request) (string, error) {
	r.Token = "(token)"
	form, err := p.prepareFleet(ctx, r, listNetworkChoices(p.cfg.Settings.GetEc2().GetManaged(), r.Launch.GetOffer())[0], false)
	if err != nil {
		return "", err
	}
	form.Del(userDataKey)
	lines := []string{"CreateFleet"}
	for _, key := range slices.Sorted(maps.Keys(form)) {
		lines = append(lines, "  "+key+"="+form.Get(key))
	}
	if p.isManaged() {
		return strings.Join(lines, "\n") + "\n\n" + p.logins.describeWorker(r), nil
	}
	return strings.Join(lines, "\n") + "\n\nAfter the template's own user data:\n" + bootScript(p.cfg.Settings, r), nil
}

func (p *fleetProvider) Try(ctx context.Context, r provider.Request) error {
	defer p.forgetLaunch(r.Launch.GetId())
	form, err := p.prepareFleet(ctx, r, networkChoice{}, true)
	if err != nil {
		return err
	}
	form.Set("DryRun", "true")
	form.Del("ClientToken")
	if err := p.client.callEC2(ctx, "CreateFleet", form, &fleetAnswer{}); err != nil && !hasCode(err, "DryRunOperation") {
		return err
	}
	// This tries the permission to list, and cleans up after an endpoint that ignores DryRun.
	return p.End(ctx, r.Launch.GetId())
}

func (p *fleetProvider) Start(ctx context.Context, r provider.Request) (_ provider.Status, err error) {
	id := r.Launch.GetId()
	defer func() {
		if errors.Is(err, provider.ErrNoCapacity) || errors.Is(err, provider.ErrSettings) {
			p.forgetLaunch(id) // no End may follow
		}
	}()
	// The client token alone would not do: it expires, and is refused once the template has changed.
	found, err := p.inventory.findInstances(ctx, id)
	if err != nil {
		return provider.Status{}, err
	}
	if len(found[id]) >= max(1, int(r.Launch.GetMachines())) {
		return found[id].status(id), nil
	}
	fleet, err := p.createFastestFleet(ctx, r)
	// This refusal does not state the quota, and a pool's policy need not allow reading it.
	if refusal, ok := errors.AsType[*apiError](err); ok && refusal.Code == "MaxSpotInstanceCountExceeded" && r.Launch.GetMachines() == 1 {
		refusal.isQuotaUnused = !p.inventory.mayUseSpotQuota(ctx, r.Launch.GetOffer().GetInstanceType())
	}
	if err != nil {
		return provider.Status{}, err
	}
	status := startedStatus(id, fleet.InstanceIDs)
	status.InstanceType, status.Zone = fleet.Started.InstanceType, p.template.Load().zoneOfSubnet(fleet.Started.SubnetID)
	return status, nil
}

// createFastestFleet does without a placement group, EFA or both if EC2 refuses them.
func (p *fleetProvider) createFastestFleet(ctx context.Context, r provider.Request) (fleet fleetAnswer, err error) {
	choices := listNetworkChoices(p.cfg.Settings.GetEc2().GetManaged(), r.Launch.GetOffer())
	for _, choice := range choices {
		refusal := err
		fleet, err = p.createFleet(ctx, r, choice)
		if lack := choice.describeLack(choices[0]); err == nil && lack != "" {
			p.fallbacks.noteLack(lack, refusal)
			p.cfg.Log.Warn("a launch has a slower network than it has asked for", "launch", r.Launch.GetId(), "without", lack, "error", refusal)
		}
		if len(fleet.InstanceIDs) > 0 || !mayBeAboutNetwork(err) { // terminated instances would still count as the launch's
			break
		}
	}
	return fleet, err
}

// createFleet terminates the instances of a fleet that has too few.
func (p *fleetProvider) createFleet(ctx context.Context, r provider.Request, network networkChoice) (fleet fleetAnswer, _ error) {
	form, err := p.prepareFleet(ctx, r, network, true)
	if err != nil {
		return fleet, err
	}
	p.inventory.openRequests.Add(1)
	err = p.client.callEC2(ctx, "CreateFleet", form, &fleet)
	p.inventory.noteStarted(r.Launch.GetId(), fleet.InstanceIDs)
	p.inventory.openRequests.Add(-1)
	if err == nil && len(fleet.InstanceIDs) < int(r.Launch.GetMachines()) {
		err = cmp.Or(p.terminateInstances(ctx, fleet.InstanceIDs), fleet.refusal(form))
	}
	return fleet, err
}

func (p *fleetProvider) ListFallbacks() []*volleyv1.Finding { return p.fallbacks.listWarnings() }

func (p *fleetProvider) ShareSpending(ctx context.Context, own spending.Records) (spending.Records, error) {
	ledger := p.ledger
	if ledger == nil {
		var isFinal bool
		ledger, isFinal = ec2account.FindLedger(ctx, p.client.query, p.cfg.Settings.GetEc2().GetManaged().GetStore())
		if isFinal {
			p.ledger = ledger
		}
	}
	return ledger.Share(ctx, own)
}

func (p *fleetProvider) List(ctx context.Context) (statuses []provider.Status, err error) {
	found, err := p.inventory.findInstances(ctx, anyLaunch)
	if err != nil {
		return nil, err
	}
	for _, id := range slices.Sorted(maps.Keys(found)) {
		statuses = append(statuses, found[id].status(id))
	}
	p.consoles.explainEnds(ctx, statuses, found)
	if p.isManaged() {
		p.logins.followInstances(statuses, found)
	}
	return statuses, nil
}

func (p *fleetProvider) End(ctx context.Context, launchID string) error {
	found, err := p.inventory.findInstances(ctx, launchID)
	if err != nil {
		return err
	}
	if err = p.terminateInstances(ctx, found[launchID].remainingIDs()); err == nil {
		p.forgetLaunch(launchID)
	}
	return err
}

func (p *fleetProvider) forgetLaunch(launchID string) {
	if p.isManaged() {
		p.logins.forgetLaunch(launchID)
	}
}

func (p *fleetProvider) terminateInstances(ctx context.Context, ids []string) error {
	if len(ids) == 0 {
		return nil
	}
	if err := p.client.callEC2(ctx, "TerminateInstances", withList(url.Values{}, "InstanceId", ids...), &struct{}{}); err != nil {
		// Not wrapped: instances remain, so the caller must try again. New ones are "not found" for a while.
		return fmt.Errorf("end %s: %s", ids[0], err.Error())
	}
	return nil
}

func (p *fleetProvider) Close() error {
	p.logins.closeTunnels()
	return nil
}
