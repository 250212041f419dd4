// SPDX-License-Identifier: Apache-2.0

package awsbatch

import (
	"context"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/internal/aws/awsid"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// maxShares is how many entries AWS allows in shareDistribution.
const maxShares = 500

// policyOperations are those on scheduling policies. A policy has an effect only while a queue uses it, see
// applySchedulingPolicies.
type policyOperations struct{ api *clients }

func (o policyOperations) operations() map[string]operation {
	return map[string]operation{
		"CreateSchedulingPolicy":     jsonOperation(o.createSchedulingPolicy),
		"DescribeSchedulingPolicies": jsonOperation(o.describeSchedulingPolicies),
		"ListSchedulingPolicies":     jsonOperation(o.listSchedulingPolicies),
		"UpdateSchedulingPolicy":     jsonOperation(o.updateSchedulingPolicy),
		"DeleteSchedulingPolicy":     jsonOperation(o.deleteSchedulingPolicy),
	}
}

// policyChange is embedded in the requests to create and to update a policy.
type policyChange struct {
	Fairshare  *fairsharePolicy `json:"fairsharePolicy"`
	QuotaShare *struct{}        `json:"quotaSharePolicy"`
}

func (c *policyChange) check() error {
	switch {
	case c.QuotaShare != nil:
		return clientError("quotaSharePolicy is for SageMaker jobs, which Volley does not run: use fairsharePolicy, and `volley quota set` for quotas")
	case c.Fairshare == nil:
		return nil
	case len(c.Fairshare.ShareDistribution) > maxShares:
		return clientError("fairsharePolicy.shareDistribution has %d entries, at most %d are allowed", len(c.Fairshare.ShareDistribution), maxShares)
	}
	_, _, err := c.Fairshare.nativeShares()
	return err
}

type createPolicyRequest struct {
	policyChange

	Name string            `json:"name"`
	Tags map[string]string `json:"tags"`
}

type policyNames struct {
	Name string `json:"name,omitempty"`
	ARN  string `json:"arn"`
}

func (o policyOperations) createSchedulingPolicy(ctx context.Context, call *Call, r *createPolicyRequest) (*policyNames, error) {
	if err := checkResourceName("name", r.Name); err != nil {
		return nil, err
	}
	if err := r.check(); err != nil {
		return nil, err
	}
	err := putPolicy(ctx, o.api, &storedPolicy{name: r.Name, tags: tagList(r.Tags), Fairshare: r.Fairshare}, volleyv1.PutMode_PUT_MODE_CREATE)
	if status.Code(err) == codes.AlreadyExists {
		return nil, clientError("Object already exists: scheduling policy %s", r.Name)
	}
	return &policyNames{r.Name, call.ARN(awsid.SchedulingPolicy, r.Name)}, err
}

type describePoliciesRequest struct {
	ARNs []string `json:"arns"`
}

type policyDetail struct {
	policyNames

	Fairshare *fairsharePolicy  `json:"fairsharePolicy,omitempty"`
	Tags      map[string]string `json:"tags"`
}

type describePoliciesResponse struct {
	Policies []policyDetail `json:"schedulingPolicies"`
}

// describeSchedulingPolicies leaves out policies that do not exist: that is how Terraform learns that one is gone.
func (o policyOperations) describeSchedulingPolicies(ctx context.Context, call *Call, r *describePoliciesRequest) (*describePoliciesResponse, error) {
	if r.ARNs == nil || len(r.ARNs) > maxPageSize {
		return nil, clientError("arns is required, with at most %d entries", maxPageSize)
	}
	policies, err := listPolicies(ctx, o.api, "")
	if err != nil {
		return nil, err
	}
	response := &describePoliciesResponse{Policies: []policyDetail{}}
	for _, arn := range r.ARNs {
		name := awsid.Name(awsid.SchedulingPolicy, arn)
		if i := slices.IndexFunc(policies, func(p *storedPolicy) bool { return p.name == name }); i >= 0 {
			response.Policies = append(response.Policies, policyDetail{policyNames{name, call.ARN(awsid.SchedulingPolicy, name)}, policies[i].Fairshare.withDefaults(), tagMap(policies[i].tags)})
		}
	}
	return response, nil
}

type listPoliciesResponse struct {
	Policies  []policyNames `json:"schedulingPolicies"`
	NextToken string        `json:"nextToken,omitempty"`
}

func (o policyOperations) listSchedulingPolicies(ctx context.Context, call *Call, r *pageRequest) (*listPoliciesResponse, error) {
	policies, err := listPolicies(ctx, o.api, "")
	if err != nil {
		return nil, err
	}
	page, token, err := pageByKey(policies, func(p *storedPolicy) string { return p.name }, *r)
	response := &listPoliciesResponse{Policies: []policyNames{}, NextToken: token}
	for _, p := range page {
		response.Policies = append(response.Policies, policyNames{ARN: call.ARN(awsid.SchedulingPolicy, p.name)})
	}
	return response, err
}

type updatePolicyRequest struct {
	policyChange

	ARN string `json:"arn"`
}

func (o policyOperations) updateSchedulingPolicy(ctx context.Context, _ *Call, r *updatePolicyRequest) (none struct{}, err error) {
	if err := r.check(); err != nil {
		return none, err
	}
	if err := o.replaceFairshare(ctx, r.ARN, r.Fairshare); err != nil {
		return none, err
	}
	return none, applySchedulingPolicies(ctx, o.api)
}

// replaceFairshare stores the settings of a policy, unless they are nil.
func (o policyOperations) replaceFairshare(ctx context.Context, arn string, fairshare *fairsharePolicy) error {
	o.api.policyChanges.Lock()
	defer o.api.policyChanges.Unlock()
	p, err := findSchedulingPolicy(ctx, o.api, arn)
	if err != nil || fairshare == nil {
		return err
	}
	p.Fairshare = fairshare
	return putPolicy(ctx, o.api, p, volleyv1.PutMode_PUT_MODE_UPDATE)
}

// deleteSchedulingPolicy succeeds for a policy that is gone, so that a client may repeat it.
func (o policyOperations) deleteSchedulingPolicy(ctx context.Context, _ *Call, r *policyNames) (none struct{}, err error) {
	name := awsid.Name(awsid.SchedulingPolicy, r.ARN)
	if name == "" {
		return none, clientError("arn is required")
	}
	queues, err := queuesByPolicy(ctx, o.api)
	if err != nil {
		return none, err
	}
	if users := queues[name]; len(users) > 0 {
		return none, clientError("Cannot delete, scheduling policy %s is in use by job queue %s: give that another policy, or delete it", name, strings.Join(users, ", "))
	}
	// Its weights are still there if its last queue was removed with `volley queue`.
	if err := applySchedulingPolicies(ctx, o.api); err != nil {
		return none, err
	}
	if _, err := o.api.aws.DeleteAwsRecord(ctx, &volleyv1.DeleteAwsRecordRequest{Kind: policyKind, Name: name}); status.Code(err) != codes.NotFound {
		return none, err
	}
	return none, nil
}
