// SPDX-License-Identifier: Apache-2.0

package ec2

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/volley-batch/volley/coordinator/internal/provider"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	clusterTag = "volley:cluster"
	poolTag    = "volley:pool"
	launchTag  = "volley:launch"

	templateKey = "LaunchTemplateConfigs.1.LaunchTemplateSpecification."
	userDataKey = templateKey + "LaunchTemplateSpecificationUserData"
)

// newFleetForm asks for all instances of a launch or none.
func newFleetForm(cfg provider.Config, t *template, r provider.Request) (url.Values, error) {
	offer, count := r.Launch.GetOffer(), fmt.Sprint(r.Launch.GetMachines())
	subnets := slices.Sorted(slices.Values(t.subnetsByZone[offer.GetZone()]))
	if len(subnets) == 0 {
		return nil, fmt.Errorf("%w: the pool has no subnet in %s", provider.ErrNoCapacity, offer.GetZone())
	}
	userData, err := joinUserData(t.UserData, bootScript(cfg.Settings, r))
	if err != nil {
		return nil, err
	}
	options := "OnDemandOptions."
	if offer.GetSpot() {
		options = "SpotOptions."
	}
	form := url.Values{
		"Type": {"instant"}, "ClientToken": {r.Launch.GetId()},
		templateKey + "LaunchTemplateId": {t.ID}, templateKey + "Version": {t.Version}, userDataKey: {userData},
		options + "MinTargetCapacity": {count}, options + "SingleAvailabilityZone": {"true"}, options + "SingleInstanceType": {"true"},
		"TargetCapacitySpecification.TotalTargetCapacity":       {count},
		"TargetCapacitySpecification.DefaultTargetCapacityType": {marketName(offer.GetSpot())},
		"LaunchTemplateConfigs.1.Overrides.1.InstanceType":      {offer.GetInstanceType()},
		// A fleet takes one subnet of a zone. Launches spread over them by their ids.
		"LaunchTemplateConfigs.1.Overrides.1.SubnetId": {subnets[xxhash.Sum64String(r.Launch.GetId())%uint64(len(subnets))]},
	}
	setTags(form, cfg, r.Launch.GetId())
	return form, nil
}

func setTags(form url.Values, cfg provider.Config, launchID string) {
	tags := append([]*volleyv1.Label{
		{Key: clusterTag, Value: cfg.Cluster}, {Key: poolTag, Value: cfg.Pool}, {Key: launchTag, Value: launchID},
	}, cfg.Settings.GetEc2().GetTags()...)
	for i, resource := range []string{"instance", "volume", "fleet"} {
		prefix := fmt.Sprintf("TagSpecification.%d.", i+1)
		form.Set(prefix+"ResourceType", resource)
		for j, tag := range tags {
			form.Set(fmt.Sprintf("%sTag.%d.Key", prefix, j+1), tag.GetKey())
			form.Set(fmt.Sprintf("%sTag.%d.Value", prefix, j+1), tag.GetValue())
		}
	}
}

type fleetAnswer struct {
	InstanceIDs []string `xml:"fleetInstanceSet>item>instanceIds>item"`
	Errors      []struct {
		Code    string `xml:"errorCode"`
		Message string `xml:"errorMessage"`
	} `xml:"errorSet>item"`
}

// refusal says why a fleet lacks instances.
func (a fleetAnswer) refusal() error {
	if len(a.Errors) == 0 {
		return fmt.Errorf("%w: EC2 gave %d instances and no reason", provider.ErrNoCapacity, len(a.InstanceIDs))
	}
	var all []*apiError
	for _, e := range a.Errors {
		all = append(all, &apiError{e.Code, e.Message, http.StatusOK})
	}
	return slices.MinFunc(all, func(a, b *apiError) int { return cmp.Compare(a.cause(), b.cause()) })
}
