// SPDX-License-Identifier: Apache-2.0

package awsbatch

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/internal/aws/awsid"
	"github.com/volley-batch/volley/internal/aws/awspolicy"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const policyKind = volleyv1.ResourceKind_RESOURCE_KIND_SCHEDULING_POLICY

// fairsharePolicy is stored as a client has written it.
type fairsharePolicy struct {
	ShareDecaySeconds  *int64            `json:"shareDecaySeconds,omitempty"`
	ComputeReservation *int64            `json:"computeReservation,omitempty"`
	ShareDistribution  []awspolicy.Share `json:"shareDistribution,omitzero"`
}

// withDefaults returns the policy as AWS describes it. p may be nil.
func (p *fairsharePolicy) withDefaults() *fairsharePolicy {
	p = cmp.Or(p, &fairsharePolicy{})
	return &fairsharePolicy{cmp.Or(p.ShareDecaySeconds, new(int64)), cmp.Or(p.ComputeReservation, new(int64)), append([]awspolicy.Share{}, p.ShareDistribution...)}
}

// nativeShares returns the weights and settings that the policy stands for.
func (p *fairsharePolicy) nativeShares() ([]*volleyv1.Share, *volleyv1.SharePolicy, error) {
	var f awspolicy.Fairshare
	if p.ShareDecaySeconds != nil {
		f.ShareDecaySeconds = *p.ShareDecaySeconds
	}
	if p.ComputeReservation != nil {
		f.ComputeReservation = *p.ComputeReservation
	}
	for _, s := range p.ShareDistribution {
		if !strings.HasSuffix(s.ShareIdentifier, "*") && shareIdentifierRE.MatchString(s.ShareIdentifier) {
			s.ShareIdentifier = groupName(s.ShareIdentifier)
		}
		f.ShareDistribution = append(f.ShareDistribution, s)
	}
	shares, settings, err := f.Convert()
	if err != nil {
		return nil, nil, clientError("fairsharePolicy.%v", err)
	}
	return shares, settings, nil
}

// storedPolicy is a scheduling policy. Its exported fields are the JSON of its AwsRecord.
type storedPolicy struct {
	name string
	tags []*volleyv1.Tag

	// Fairshare is nil if the client has given none.
	Fairshare *fairsharePolicy `json:"fairsharePolicy,omitempty"`
	// Applied is what the cluster's shares have got from this policy; nil: nothing.
	Applied *fairsharePolicy `json:"applied,omitempty"`
}

// listPolicies returns the policy of that name, or all if name is empty.
func listPolicies(ctx context.Context, api *clients, name string) ([]*storedPolicy, error) {
	r, err := api.aws.ListAwsRecords(ctx, &volleyv1.ListAwsRecordsRequest{Kind: policyKind, Name: name})
	if err != nil {
		return nil, err
	}
	var policies []*storedPolicy
	for _, record := range r.GetRecords() {
		p := &storedPolicy{name: record.GetName(), tags: record.GetTags()}
		if err := json.Unmarshal([]byte(record.GetJson()), p); err != nil {
			return nil, fmt.Errorf("read scheduling policy %s: %w", p.name, err)
		}
		policies = append(policies, p)
	}
	return policies, nil
}

func putPolicy(ctx context.Context, api *clients, p *storedPolicy, mode volleyv1.PutMode) error {
	text, err := json.Marshal(p)
	if err != nil {
		return err
	}
	_, err = api.aws.PutAwsRecord(ctx, &volleyv1.PutAwsRecordRequest{Mode: mode, Record: &volleyv1.AwsRecord{Kind: policyKind, Name: p.name, Json: string(text), Tags: p.tags}})
	return err
}

// findSchedulingPolicy returns a policy by its name or ARN, or the error for one that does not exist.
func findSchedulingPolicy(ctx context.Context, api *clients, nameOrARN string) (*storedPolicy, error) {
	if name := awsid.Name(awsid.SchedulingPolicy, nameOrARN); name != "" {
		policies, err := listPolicies(ctx, api, name)
		if err != nil {
			return nil, err
		}
		if len(policies) > 0 {
			return policies[0], nil
		}
	}
	return nil, clientError("scheduling policy %.300q does not exist", nameOrARN)
}

// queuesByPolicy returns the names of the queues that use each scheduling policy.
func queuesByPolicy(ctx context.Context, api *clients) (map[string][]string, error) {
	r, err := api.queues.ListQueues(ctx, &volleyv1.ListQueuesRequest{})
	if err != nil {
		return nil, err
	}
	queues := map[string][]string{}
	for _, q := range r.GetQueues() {
		if policy := schedulingPolicyOf(q.GetQueue()); policy != "" {
			queues[policy] = append(queues[policy], q.GetQueue().GetName())
		}
	}
	return queues, nil
}

// applySchedulingPolicies brings the cluster's shares in line with the policies that queues use. It is called
// after a policy has changed, and after a queue has got or lost one. It writes nothing if no policy's effect has
// changed, so that what an operator has set since stays. After an error the next call does the rest.
//
// Volley has one set of shares for all queues. The weights of all policies in use apply; where two disagree, on
// a weight, the decay or the reservation, the one that was attached or updated last wins.
func applySchedulingPolicies(ctx context.Context, api *clients) error {
	api.policyChanges.Lock()
	defer api.policyChanges.Unlock()
	policies, err := listPolicies(ctx, api, "")
	if err != nil || len(policies) == 0 {
		return err
	}
	queues, err := queuesByPolicy(ctx, api)
	if err != nil {
		return err
	}
	var changed []*storedPolicy
	var before, unchanged, newer []*fairsharePolicy
	for _, p := range policies {
		var wanted *fairsharePolicy
		if len(queues[p.name]) > 0 {
			if wanted = p.Fairshare; wanted == nil {
				wanted = &fairsharePolicy{}
			}
		}
		if reflect.DeepEqual(wanted, p.Applied) {
			unchanged = append(unchanged, wanted)
			continue
		}
		before, newer = append(before, p.Applied), append(newer, wanted)
		p.Applied = wanted
		changed = append(changed, p)
	}
	if len(changed) == 0 {
		return nil
	}
	if err := replaceShares(ctx, api, slices.Concat(before, newer), slices.Concat(unchanged, newer)); err != nil {
		return err
	}
	for _, p := range changed {
		if err := putPolicy(ctx, api, p, volleyv1.PutMode_PUT_MODE_UPDATE); err != nil {
			return err
		}
	}
	return nil
}

// mergePolicies returns the weights of groups, and the settings, of policies of which the last wins. Nil ones
// are skipped.
func mergePolicies(policies []*fairsharePolicy) (map[string]*volleyv1.Share, *volleyv1.SharePolicy, error) {
	weights, last := map[string]*volleyv1.Share{}, &volleyv1.SharePolicy{}
	for _, p := range policies {
		if p == nil {
			continue
		}
		shares, settings, err := p.nativeShares()
		if err != nil {
			return nil, nil, err
		}
		last = settings
		for _, s := range shares {
			weights[s.GetSubject().GetName()] = s
		}
	}
	return weights, last, nil
}

// replaceShares gives each group that the affected policies name the weight that it has in those in use, or the
// default, and does the same for the half-life and the compute reservation.
func replaceShares(ctx context.Context, api *clients, affected, inUse []*fairsharePolicy) error {
	groups, _, err := mergePolicies(affected)
	if err != nil {
		return err
	}
	weights, settings, err := mergePolicies(inUse)
	if err != nil {
		return err
	}
	for name, old := range groups {
		if share := weights[name]; share != nil {
			_, err = api.shares.PutShare(ctx, &volleyv1.PutShareRequest{Share: share})
		} else {
			_, err = api.shares.DeleteShare(ctx, &volleyv1.DeleteShareRequest{Subject: old.GetSubject()})
		}
		if err != nil && status.Code(err) != codes.NotFound {
			return err
		}
	}
	_, err = api.shares.PutSharePolicy(ctx, &volleyv1.PutSharePolicyRequest{Policy: settings, UpdateFields: []string{"half_life_ms", "compute_reservation"}})
	return err
}
