// SPDX-License-Identifier: Apache-2.0

package awsbatch

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"

	"github.com/google/uuid"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/aws/awsid"
	"github.com/volley-batch/volley/internal/job/builtin"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// environmentOperations are the operations on compute environments, which are pools.
type environmentOperations struct{ api *clients }

func (o environmentOperations) operations() map[string]operation {
	return map[string]operation{
		"CreateComputeEnvironment":    jsonOperation(o.createComputeEnvironment),
		"UpdateComputeEnvironment":    jsonOperation(o.updateComputeEnvironment),
		"DeleteComputeEnvironment":    jsonOperation(o.deleteComputeEnvironment),
		"DescribeComputeEnvironments": jsonOperation(o.describeComputeEnvironments),
		"CheckComputeEnvironment":     jsonOperation(o.checkComputeEnvironment),
	}
}

// environmentSettings, with its other members, is the aws_json of a pool. The pool's own limit overrules maxvCpus.
type environmentSettings struct {
	Type             string                    `json:"type"`
	UnmanagedvCpus   *int32                    `json:"unmanagedvCpus,omitzero"`
	ComputeResources *computeResources         `json:"computeResources,omitzero"`
	ServiceRole      *string                   `json:"serviceRole,omitzero"`
	UpdatePolicy     *withOthers[updatePolicy] `json:"updatePolicy,omitzero"`
	EKSConfiguration jsonObject                `json:"eksConfiguration,omitzero"`
	Context          *string                   `json:"context,omitzero"`
}

type updatePolicy struct {
	TerminateJobsOnUpdate      *bool  `json:"terminateJobsOnUpdate,omitzero"`
	JobExecutionTimeoutMinutes *int64 `json:"jobExecutionTimeoutMinutes,omitzero"`
}

type environmentNames struct {
	Name string `json:"computeEnvironmentName"`
	ARN  string `json:"computeEnvironmentArn"`
}

type createEnvironmentRequest struct {
	environmentSettings
	Name  string            `json:"computeEnvironmentName"`
	State string            `json:"state"`
	Tags  map[string]string `json:"tags"`
}

func (o environmentOperations) createComputeEnvironment(ctx context.Context, call *Call, request *withOthers[createEnvironmentRequest]) (_ *environmentNames, err error) {
	r := &request.known
	if err := checkResourceName("computeEnvironmentName", r.Name); err != nil {
		return nil, err
	}
	pool := &volleyv1.Pool{Name: r.Name, Tags: tagList(r.Tags), Nodes: []string{"*"}}
	if pool.Disabled, err = parseDisabled(cmp.Or(r.State, "ENABLED")); err != nil {
		return nil, err
	}
	if r.Type, err = parseEnum("type", r.Type, "MANAGED", "UNMANAGED"); err != nil {
		return nil, err
	}
	if r.ComputeResources != nil {
		if err := r.ComputeResources.normalize(); err != nil {
			return nil, err
		}
		pool.MaxCpuMilli = new(uint64(*r.ComputeResources.MaxvCpus) * 1000)
	} else if r.Type == "MANAGED" {
		return nil, clientError("computeResources must be provided for a MANAGED compute environment")
	}
	if pool.AwsJson, err = jsonText(&withOthers[environmentSettings]{r.environmentSettings, request.others}); err != nil {
		return nil, err
	}
	pools, err := listAllPools(ctx, o.api)
	if err != nil {
		return nil, err
	}
	existing, mode := findPool(pools, r.Name), volleyv1.PutMode_PUT_MODE_CREATE
	if isDeletedEnvironment(existing) {
		mode = volleyv1.PutMode_PUT_MODE_UPDATE
	}
	// Workers that were started with this name are the pool already. With all nodes, jobs that name it would run elsewhere.
	if existing.GetNodes() > 0 {
		pool.Nodes = nil
	}
	if err := enableLaunching(call, pool, &r.environmentSettings, pools); err != nil {
		return nil, err
	}
	_, err = o.api.pools.PutPool(ctx, &volleyv1.PutPoolRequest{Pool: pool, Mode: mode})
	if status.Code(err) == codes.AlreadyExists {
		return nil, clientError("Object already exists: compute environment %s", r.Name)
	}
	return &environmentNames{r.Name, call.ARN(awsid.ComputeEnvironment, r.Name)}, err
}

// checkComputeEnvironment is Volley's own operation for stacks, and has no route. It returns the warnings of one that exists.
func (o environmentOperations) checkComputeEnvironment(ctx context.Context, _ *Call, r *environmentNames) ([]*volleyv1.Finding, error) {
	pools, err := listPools(ctx, o.api)
	pool := findPool(pools, r.Name).GetPool()
	warnings := environmentWarnings(pool)
	if s := pool.GetScaling(); basePoolOf(pool) != "" && !pool.GetDisabled() && s.GetMaxCpus() > 0 {
		warnings = append(warnings, finding.AWSLaunchesInstances.New(r.Name, fmt.Sprintf(
			"it will launch EC2 instances, which cost money, with the settings of the pool %s: %d vCPUs at all times, and up to %d for jobs",
			basePoolOf(pool), s.GetMinCpus(), s.GetMaxCpus())))
	}
	return warnings, err
}

type updateEnvironmentRequest struct {
	Environment      string                    `json:"computeEnvironment"`
	State            string                    `json:"state"`
	UnmanagedvCpus   *int32                    `json:"unmanagedvCpus"`
	ComputeResources *computeResources         `json:"computeResources"`
	ServiceRole      *string                   `json:"serviceRole"`
	UpdatePolicy     *withOthers[updatePolicy] `json:"updatePolicy"`
	EKSConfiguration jsonObject                `json:"eksConfiguration"`
	Context          *string                   `json:"context"`
}

func (o environmentOperations) updateComputeEnvironment(ctx context.Context, call *Call, request *withOthers[updateEnvironmentRequest]) (*environmentNames, error) {
	r := &request.known
	// What only a creation sets is ignored.
	removeFieldsOf[createEnvironmentRequest](request.others)
	if r.Environment == "" {
		return nil, clientError("computeEnvironment is required")
	}
	pools, err := listPools(ctx, o.api)
	if err != nil {
		return nil, err
	}
	name := awsid.Name(awsid.ComputeEnvironment, r.Environment)
	info := findPool(pools, name)
	if info == nil {
		return nil, noSuchEnvironment(call, name)
	}
	put := &volleyv1.PutPoolRequest{Pool: &volleyv1.Pool{Name: name}}
	if info.GetConfigured() {
		put.Mode = volleyv1.PutMode_PUT_MODE_UPDATE
	}
	if r.State != "" {
		if put.Pool.Disabled, err = parseDisabled(r.State); err != nil {
			return nil, err
		}
		put.UpdateFields = append(put.UpdateFields, "disabled")
	}
	if len(request.others) > 0 || !reflect.DeepEqual(*r, updateEnvironmentRequest{Environment: r.Environment, State: r.State}) {
		if err := changeEnvironmentSettings(put, pools, request); err != nil {
			return nil, err
		}
	}
	if len(put.GetUpdateFields()) > 0 {
		_, err = o.api.pools.PutPool(ctx, put)
	}
	if status.Code(err) == codes.NotFound {
		return nil, noSuchEnvironment(call, name)
	}
	return &environmentNames{name, call.ARN(awsid.ComputeEnvironment, name)}, err
}

// changeEnvironmentSettings adds to put what the request changes in the settings.
func changeEnvironmentSettings(put *volleyv1.PutPoolRequest, pools []*volleyv1.PoolInfo, request *withOthers[updateEnvironmentRequest]) (err error) {
	settings := environmentSettingsOf(findPool(pools, put.GetPool().GetName()))
	s, r := &settings.known, &request.known
	if change := r.ComputeResources; change != nil {
		if s.ComputeResources == nil {
			return clientError("compute environment %s is UNMANAGED and has no computeResources; set its limit with `volley pool set`", put.GetPool().GetName())
		}
		if s.ComputeResources, err = s.ComputeResources.withChange(change); err != nil {
			return err
		}
		if err := updateLaunching(put, s, pools); err != nil {
			return err
		}
		if change.MaxvCpus != nil {
			put.Pool.MaxCpuMilli = new(uint64(*change.MaxvCpus) * 1000)
			put.UpdateFields = append(put.UpdateFields, "max_cpu_milli")
		}
	}
	s.UnmanagedvCpus = cmp.Or(r.UnmanagedvCpus, s.UnmanagedvCpus)
	s.ServiceRole = cmp.Or(r.ServiceRole, s.ServiceRole)
	s.UpdatePolicy = cmp.Or(r.UpdatePolicy, s.UpdatePolicy)
	s.Context = cmp.Or(r.Context, s.Context)
	if s.EKSConfiguration != nil {
		s.EKSConfiguration = replaceMembers(s.EKSConfiguration, r.EKSConfiguration)
	}
	settings.others = replaceMembers(settings.others, request.others)
	put.UpdateFields = append(put.UpdateFields, "aws_json")
	put.Pool.AwsJson, err = jsonText(&settings)
	return err
}

type deleteEnvironmentRequest struct {
	Environment string `json:"computeEnvironment"`
}

// deleteComputeEnvironment succeeds for an environment that does not exist, so that it can be repeated.
func (o environmentOperations) deleteComputeEnvironment(ctx context.Context, _ *Call, r *deleteEnvironmentRequest) (none struct{}, err error) {
	if r.Environment == "" {
		return none, clientError("computeEnvironment is required")
	}
	pools, err := listPools(ctx, o.api)
	if err != nil {
		return none, err
	}
	name := awsid.Name(awsid.ComputeEnvironment, r.Environment)
	switch info := findPool(pools, name); {
	case info == nil:
		return none, nil
	case name == builtin.Pool:
		return none, clientError("Cannot delete, compute environment %s is built in", name)
	case len(info.GetQueues()) > 0:
		return none, clientError("Cannot delete, found existing JobQueue relationship: compute environment %s is used by %s", name, strings.Join(info.GetQueues(), ", "))
	case !info.GetPool().GetDisabled():
		return none, clientError("Cannot delete an enabled compute environment, set the state to DISABLED first: %s", name)
	}
	if _, err := o.api.pools.DeletePool(ctx, &volleyv1.DeletePoolRequest{Name: name}); err != nil && status.Code(err) != codes.NotFound {
		return none, err
	}
	if pools, err = listPools(ctx, o.api); err != nil || findPool(pools, name).GetNodes() == 0 {
		return none, err
	}
	_, err = o.api.pools.PutPool(ctx, &volleyv1.PutPoolRequest{Pool: deletedEnvironment(name), Mode: volleyv1.PutMode_PUT_MODE_CREATE})
	if status.Code(err) == codes.AlreadyExists {
		return none, nil
	}
	return none, err
}

// deletedEnvironment is what stays of an environment that is deleted while workers run with its name as their
// --pool. That pool goes on without limits, but it must not be described: clients wait until it is gone.
func deletedEnvironment(name string) *volleyv1.Pool {
	return &volleyv1.Pool{Name: name, AwsJson: `{"status":"DELETED"}`}
}

// isDeletedEnvironment is false again once the pool is given a setting or a queue natively. info may be nil.
func isDeletedEnvironment(info *volleyv1.PoolInfo) bool {
	return len(info.GetQueues()) == 0 && proto.Equal(info.GetPool(), deletedEnvironment(info.GetPool().GetName()))
}

type describeEnvironmentsRequest struct {
	pageRequest
	Environments []string `json:"computeEnvironments"`
}

type describeEnvironmentsResponse struct {
	Environments []withOthers[environmentDetail] `json:"computeEnvironments"`
	NextToken    string                          `json:"nextToken,omitempty"`
}

type environmentDetail struct {
	environmentNames
	environmentSettings
	ECSClusterARN string            `json:"ecsClusterArn"`
	Tags          map[string]string `json:"tags"`
	State         string            `json:"state"`
	Status        string            `json:"status"`
	StatusReason  string            `json:"statusReason"`
	Orchestration string            `json:"containerOrchestrationType"`
	UUID          string            `json:"uuid"`
}

func (o environmentOperations) describeComputeEnvironments(ctx context.Context, call *Call, r *describeEnvironmentsRequest) (*describeEnvironmentsResponse, error) {
	pools, err := listPools(ctx, o.api)
	if err != nil {
		return nil, err
	}
	nameOf := func(p *volleyv1.PoolInfo) string { return p.GetPool().GetName() }
	page, token, err := pageByKey(selectNamed(pools, nameOf, awsid.ComputeEnvironment, r.Environments), nameOf, r.pageRequest)
	if err != nil {
		return nil, err
	}
	response := &describeEnvironmentsResponse{Environments: []withOthers[environmentDetail]{}, NextToken: token}
	for _, info := range page {
		response.Environments = append(response.Environments, describeEnvironment(call, info))
	}
	return response, nil
}

func describeEnvironment(call *Call, info *volleyv1.PoolInfo) withOthers[environmentDetail] {
	pool, settings := info.GetPool(), environmentSettingsOf(info)
	id := uuid.NewSHA1(uuid.NameSpaceOID, []byte(call.JobPrefix+"/"+pool.GetName())).String()
	d := environmentDetail{
		environmentNames:    environmentNames{pool.GetName(), call.ARN(awsid.ComputeEnvironment, pool.GetName())},
		environmentSettings: settings.known,
		ECSClusterARN:       call.ServiceARN("ecs", "cluster/"+pool.GetName()+"_Batch_"+id),
		Tags:                tagMap(pool.GetTags()), State: stateText(pool.GetDisabled()),
		Status: "VALID", StatusReason: "ComputeEnvironment Healthy", Orchestration: "ECS", UUID: id,
	}
	for _, warning := range environmentWarnings(pool) {
		d.StatusReason += "; " + finding.LabelledSentence(warning)
	}
	if d.EKSConfiguration != nil {
		d.Orchestration = "EKS"
	}
	if basePoolOf(pool) != "" && d.ComputeResources != nil {
		d.ComputeResources.DesiredvCpus = new(max(wholeCPUs(info.GetCpuMilli()), int32(pool.GetScaling().GetMinCpus())))
	}
	if reason := info.GetPausedReason(); reason != "" {
		d.Status, d.StatusReason = "INVALID", "CLIENT_ERROR - "+reason
	}
	return withOthers[environmentDetail]{d, settings.others}
}

// environmentSettingsOf returns the settings of a pool as a client sees them. A pool that was made natively is
// MANAGED and EC2, since Metaflow and Snakemake need computeResources.type. Without a limit, its
// maxvCpus is what its nodes have.
func environmentSettingsOf(info *volleyv1.PoolInfo) (settings withOthers[environmentSettings]) {
	s := &settings.known
	if json.Unmarshal([]byte(info.GetPool().GetAwsJson()), &settings) != nil || s.Type == "" {
		settings.others = nil
		*s = environmentSettings{Type: "MANAGED", ComputeResources: &computeResources{computeFields: computeFields{
			Type: "EC2", MinvCpus: new(int32(0)), DesiredvCpus: new(wholeCPUs(info.GetUsedCpuMilli())),
			InstanceTypes: []string{"optimal"}, Subnets: []string{}, SecurityGroupIDs: []string{},
		}}}
	}
	if s.ComputeResources != nil {
		s.ComputeResources = s.ComputeResources.withMax(wholeCPUs(*cmp.Or(info.GetPool().MaxCpuMilli, &info.CpuMilli)))
	}
	return settings
}

func wholeCPUs(milli uint64) int32 {
	return int32((min(milli, math.MaxInt32*1000) + 999) / 1000)
}

// listPools returns the pools that are compute environments.
func listPools(ctx context.Context, api *clients) ([]*volleyv1.PoolInfo, error) {
	pools, err := listAllPools(ctx, api)
	return slices.DeleteFunc(pools, isDeletedEnvironment), err
}

func listAllPools(ctx context.Context, api *clients) ([]*volleyv1.PoolInfo, error) {
	r, err := api.pools.ListPools(ctx, &volleyv1.ListPoolsRequest{})
	return r.GetPools(), err
}

// findPool returns nil if there is no such pool.
func findPool(pools []*volleyv1.PoolInfo, name string) *volleyv1.PoolInfo {
	if i := slices.IndexFunc(pools, func(p *volleyv1.PoolInfo) bool { return p.GetPool().GetName() == name }); i >= 0 {
		return pools[i]
	}
	return nil
}

// noSuchEnvironment has the words "does not exist", which Terraform looks for.
func noSuchEnvironment(call *Call, name string) *Error {
	return clientError("Compute environment %.300s does not exist", call.ARN(awsid.ComputeEnvironment, name))
}

// selectNamed returns the items that are among wanted, by name or ARN, or all if wanted is empty. Unknown names are left out.
func selectNamed[T any](items []T, nameOf func(T) string, kind awsid.Kind, wanted []string) []T {
	if len(wanted) == 0 {
		return items
	}
	names := make(map[string]bool, len(wanted))
	for _, nameOrARN := range wanted {
		names[awsid.Name(kind, nameOrARN)] = true
	}
	return slices.DeleteFunc(items, func(item T) bool { return !names[nameOf(item)] })
}

var resourceNameRE = lazyregexp.New(`^[A-Za-z0-9][A-Za-z0-9_-]{0,127}$`)

func checkResourceName(member, name string) error {
	if !resourceNameRE.MatchString(name) {
		return clientError("%s is %.140q: it must be 1 to 128 letters, digits, hyphens and underscores, and begin with a letter or digit", member, name)
	}
	return nil
}

func parseDisabled(state string) (bool, error) {
	state, err := parseEnum("state", state, "ENABLED", "DISABLED")
	return state == "DISABLED", err
}

func stateText(disabled bool) string {
	if disabled {
		return "DISABLED"
	}
	return "ENABLED"
}

func jsonText(v any) (string, error) {
	data, err := json.Marshal(v)
	return string(data), err
}
