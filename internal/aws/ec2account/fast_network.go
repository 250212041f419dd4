// SPDX-License-Identifier: Apache-2.0

package ec2account

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/aws/awsquery"
	"github.com/volley-batch/volley/internal/text/finding"
)

// networkAbility is what the catalogue says of the network of an instance type.
type networkAbility struct {
	Type       string   `xml:"instanceType"`
	Cards      int      `xml:"networkInfo>maximumNetworkCards"`
	EFAs       int      `xml:"networkInfo>efaInfo>maximumEfaInterfaces"`
	Strategies []string `xml:"placementGroupInfo>supportedStrategies>item"`
}

// chooseLayout uses further cards only without a public address: EC2 gives none to an instance with several interfaces.
func (n networkAbility) chooseLayout(isPrivate bool) efaLayout {
	var layout efaLayout
	further := n.EFAs
	// A type with several EFAs and one card more, such as p6-b300, has none on its first card.
	if n.EFAs == 1 || (n.EFAs > 1 && n.Cards <= n.EFAs) {
		layout.onFirstCard = true
		further--
	}
	if isPrivate {
		layout.furtherCards = further
	}
	return layout
}

// efaLayout says which network cards get an Elastic Fabric Adapter. The zero value is none.
type efaLayout struct {
	onFirstCard  bool
	furtherCards int
}

func (l efaLayout) countAdapters() int {
	if l.onFirstCard {
		return 1 + l.furtherCards
	}
	return l.furtherCards
}

// addInterfaces takes a form with the first interface. The further ones have no IP address, and so need no routes.
func (l efaLayout) addInterfaces(form url.Values, groupID string) {
	if l.onFirstCard {
		form.Set("NetworkInterface.1.InterfaceType", "efa")
	}
	if l.furtherCards > 0 {
		form.Del("NetworkInterface.1.AssociatePublicIpAddress")
	}
	for card := 1; card <= l.furtherCards; card++ {
		prefix := fmt.Sprintf("NetworkInterface.%d.", card+1)
		form.Set(prefix+"NetworkCardIndex", strconv.Itoa(card))
		form.Set(prefix+"DeviceIndex", "1")
		form.Set(prefix+"InterfaceType", "efa-only")
		form.Set(prefix+"DeleteOnTermination", "true")
		form.Set(prefix+"SecurityGroupId.1", groupID)
	}
}

// fastNetworkPlanner adds to a plan what multi-node jobs can use. Whatever fails is left out, with a warning.
type fastNetworkPlanner struct{ *Plan }

func (p fastNetworkPlanner) planForTypes(ctx context.Context, types []string) {
	abilities, err := awsquery.ListEC2[networkAbility](ctx, p.account.Query, "DescribeInstanceTypes", awsquery.WithFilter(url.Values{}, "instance-type", types...))
	if err != nil {
		p.addWarning(finding.SlowInstanceNetwork.New("", fmt.Sprintf("multi-node jobs start without EFA and a placement group: %v", err)))
	}
	if slices.ContainsFunc(abilities, func(n networkAbility) bool { return slices.Contains(n.Strategies, "cluster") }) {
		p.planPlacementGroups(ctx)
	}
	if slices.ContainsFunc(abilities, func(n networkAbility) bool { return n.EFAs > 0 }) {
		p.planEFATemplates(abilities)
	}
}

// dropOnError takes PlacementGroups or EFATemplates.
func (p fastNetworkPlanner) dropOnError(err error, what string, planned map[string]string) {
	if err != nil {
		p.addWarning(finding.SlowInstanceNetwork.New(what, fmt.Sprintf("multi-node jobs start without %s, so their network is slower: %v", what, err)))
		clear(planned)
	}
}

// newOptionalStep does nothing once its part was dropped.
func (p fastNetworkPlanner) newOptionalStep(what string, planned map[string]string, step func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		if len(planned) > 0 {
			p.dropOnError(step(ctx), what, planned)
		}
		return ctx.Err()
	}
}

// planPlacementGroups has one for each zone, since a group cannot span zones.
func (p fastNetworkPlanner) planPlacementGroups(ctx context.Context) {
	const what = "a placement group"
	a := p.account
	existing, err := listPlacementGroups(ctx, a)
	if err != nil {
		p.dropOnError(err, what, p.PlacementGroups)
		return
	}
	for _, zone := range slices.Sorted(maps.Keys(p.SubnetsByZone)) {
		name := a.Name + "-" + zone
		p.PlacementGroups[zone] = name
		if !slices.Contains(existing, name) {
			p.addMissing("placement group", name, "keeps the nodes of a job close together", p.newOptionalStep(what, p.PlacementGroups, func(ctx context.Context) error {
				form := a.withTags(url.Values{"GroupName": {name}, "Strategy": {"cluster"}}, name, "placement-group")
				return a.changeResource(ctx, awsquery.EC2, "CreatePlacementGroup", form, "InvalidPlacementGroup.Duplicate")
			}))
		}
	}
}

func (p fastNetworkPlanner) planEFATemplates(abilities []networkAbility) {
	p.steps = append(p.steps, p.newOptionalStep("EFA", p.EFATemplates, p.allowEFATraffic))
	for _, ability := range abilities {
		machine := p.worker
		machine.efa = ability.chooseLayout(machine.isPrivate)
		adapters := machine.efa.countAdapters()
		if adapters < ability.EFAs {
			p.addWarning(finding.SlowInstanceNetwork.NewWithRemedy(ability.Type, fmt.Sprintf("%s gets %d of its %d EFA interfaces, because EC2 gives no public address to an instance with several", ability.Type, adapters, ability.EFAs),
				"for all, give private --subnets"))
		}
		if adapters == 0 {
			continue
		}
		name := machine.nameTemplate(p.account, p.group)
		p.EFATemplates[ability.Type] = name
		if !slices.Contains(p.templates, name) {
			p.templates = append(p.templates, name)
			p.addMissing("launch template", name, fmt.Sprintf("with %d × EFA", adapters), p.newOptionalStep("EFA", p.EFATemplates, func(ctx context.Context) error {
				return createTemplate(ctx, p.account, name, machine.encodeForm(p.account, p.group.ID))
			}))
		}
	}
	if withEFA := slices.Sorted(maps.Keys(p.EFATemplates)); len(withEFA) > 0 && len(withEFA) < len(abilities) {
		p.addWarning(finding.SlowInstanceNetwork.NewWithRemedy("EFA", fmt.Sprintf("EFA is only on %s, and NCCL needs the same network on all nodes of a job", strings.Join(withEFA, ", ")),
			"narrow --instance-types, or set NCCL_NET=Socket"))
	}
}

// allowEFATraffic needs rules that name the group itself in both directions. EFA is no IP traffic, so 0.0.0.0/0 does not cover it.
func (p fastNetworkPlanner) allowEFATraffic(ctx context.Context) error {
	group := p.group
	if len(group.Rules) > 0 && !allowsAllOfGroup(group.Rules, group.ID) { // a new group was read before it got its rules
		return errors.New("the security group " + group.Name + " does not let in all traffic of its members")
	}
	if allowsAllOfGroup(group.EgressRules, group.ID) {
		return nil
	}
	form := url.Values{"GroupId": {group.ID}, "IpPermissions.1.IpProtocol": {"-1"}, "IpPermissions.1.Groups.1.GroupId": {group.ID}}
	return p.account.changeResource(ctx, awsquery.EC2, "AuthorizeSecurityGroupEgress", form, "InvalidPermission.Duplicate")
}

func listPlacementGroups(ctx context.Context, a *Account) (names []string, _ error) {
	groups, err := awsquery.ListEC2[struct {
		Name string `xml:"groupName"`
	}](ctx, a.Query, "DescribePlacementGroups", awsquery.WithFilter(a.ownedFilter(), "state", "pending", "available"))
	for _, group := range groups {
		names = append(names, group.Name)
	}
	return names, err
}

// deletePlacementGroup waits until EC2 has noticed that its instances are gone.
func deletePlacementGroup(ctx context.Context, a *Account, name string) error {
	return repeatUntilSettled(ctx, func() error {
		return a.changeResource(ctx, awsquery.EC2, "DeletePlacementGroup", url.Values{"GroupName": {name}}, "InvalidPlacementGroup.Unknown")
	}, "InvalidPlacementGroup.InUse")
}
