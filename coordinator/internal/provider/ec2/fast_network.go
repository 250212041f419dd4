// SPDX-License-Identifier: Apache-2.0

package ec2

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"sync"

	"github.com/volley-batch/volley/coordinator/internal/provider"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// networkChoice is one way to ask for a launch. The zero value is the ordinary network.
type networkChoice struct {
	efaTemplate string
	isGrouped   bool
}

// listNetworkChoices has the fastest first and the ordinary one last. Single machines of a pool get the same as
// groups, since they may come to run ranks beside them.
func listNetworkChoices(managed *volleyv1.Ec2Managed, offer *volleyv1.Offer) (choices []networkChoice) {
	for _, template := range slices.Compact([]string{findLabel(managed.GetEfaTemplates(), offer.GetInstanceType()), ""}) {
		if findLabel(managed.GetPlacementGroups(), offer.GetZone()) != "" {
			choices = append(choices, networkChoice{efaTemplate: template, isGrouped: true})
		}
		choices = append(choices, networkChoice{efaTemplate: template})
	}
	return choices
}

func findLabel(labels []*volleyv1.Label, key string) string {
	if i := slices.IndexFunc(labels, func(l *volleyv1.Label) bool { return l.GetKey() == key }); i >= 0 {
		return labels[i].GetValue()
	}
	return ""
}

// narrowRequest drops the alternatives that have other network cards.
func (c networkChoice) narrowRequest(managed *volleyv1.Ec2Managed, r provider.Request) provider.Request {
	if c.efaTemplate != "" {
		r.Alternatives = slices.DeleteFunc(slices.Clone(r.Alternatives), func(o *volleyv1.Offer) bool {
			return findLabel(managed.GetEfaTemplates(), o.GetInstanceType()) != c.efaTemplate
		})
	}
	return r
}

// changeForm gives each choice its own client token, since EC2 would repeat its answer to the one before.
func (c networkChoice) changeForm(form url.Values, managed *volleyv1.Ec2Managed, t *template) {
	if c.efaTemplate != "" {
		form.Set("ClientToken", form.Get("ClientToken")+"-efa")
		form.Del(templateKey + "LaunchTemplateId")
		form.Set(templateKey+"LaunchTemplateName", c.efaTemplate)
		form.Set(templateKey+"Version", "1") // Volley makes no other
	}
	if !c.isGrouped {
		return
	}
	form.Set("ClientToken", form.Get("ClientToken")+"-grouped")
	for n := 1; form.Has(fmt.Sprint(overridesKey, n, ".SubnetId")); n++ {
		zone := t.zoneOfSubnet(form.Get(fmt.Sprint(overridesKey, n, ".SubnetId")))
		if group := findLabel(managed.GetPlacementGroups(), zone); group != "" {
			form.Set(fmt.Sprint(overridesKey, n, ".Placement.GroupName"), group)
		}
	}
}

// describeLack returns "" if c has all that best has.
func (c networkChoice) describeLack(best networkChoice) string {
	switch {
	case c == best:
		return ""
	case c.isGrouped == best.isGrouped:
		return "EFA"
	case c.efaTemplate == best.efaTemplate:
		return "a placement group"
	}
	return "EFA and a placement group"
}

// mayBeAboutNetwork reports whether nothing was started, and another choice could be accepted.
func mayBeAboutNetwork(err error) bool {
	if refusal, ok := errors.AsType[*apiError](err); ok && refusal.cause() == causeQuota {
		return false
	}
	return errors.Is(err, provider.ErrNoCapacity) || errors.Is(err, provider.ErrSettings)
}

// fallbackLog is safe for concurrent use. The zero value is ready.
type fallbackLog struct {
	mu     sync.Mutex
	byLack map[string]*volleyv1.Finding
}

func (l *fallbackLog) noteLack(lack string, refusal error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byLack == nil {
		l.byLack = map[string]*volleyv1.Finding{}
	}
	l.byLack[lack] = finding.SlowInstanceNetwork.New(lack, fmt.Sprintf("instances were started without %s, so the network between them is slower: %v", lack, refusal))
}

func (l *fallbackLog) listWarnings() []*volleyv1.Finding {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.SortedFunc(maps.Values(l.byLack), func(a, b *volleyv1.Finding) int { return cmp.Compare(a.GetText(), b.GetText()) })
}
