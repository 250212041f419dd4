// SPDX-License-Identifier: Apache-2.0

package api

import (
	"cmp"
	"context"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/auth"
	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/internal/jobspec"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/aws/awsid"
	"github.com/volley-batch/volley/internal/cluster/secret"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// awsService implements AwsService, with one type for each group of calls.
type awsService struct {
	volleyv1.UnsafeAwsServiceServer

	*awsSettingsService
	*awsKeyService
	*awsRecordService
}

func newAwsService(c Config, cache *AwsCache) *awsService {
	return &awsService{
		awsSettingsService: &awsSettingsService{engine: c.Engine, cache: cache, secrets: c.Secrets},
		awsKeyService:      &awsKeyService{engine: c.Engine, secrets: c.Secrets},
		awsRecordService:   &awsRecordService{engine: c.Engine},
	}
}

// awsSettingsService manages the settings of the AWS Batch endpoint.
type awsSettingsService struct {
	engine  Engine
	cache   *AwsCache
	secrets *secret.Keeper // may be nil
}

const (
	maxAwsArraySize  = 1_000_000_000
	maxAwsIDsPerCall = 1000
	// maxAwsSettingsBytes is small because every request reads the settings, and every job gets the variables.
	maxAwsSettingsBytes = 256 << 10
)

var (
	awsAccountRE = lazyregexp.New(`^[0-9]{12}$`)
	hostImageRE  = lazyregexp.New(`^[!-~]{1,255}$`)
)

// presentAwsSettings fills in the defaults, and leaves only the names of the secrets. stored may be nil.
func presentAwsSettings(stored *volleyv1.AwsSettings) *volleyv1.AwsSettings {
	s := &volleyv1.AwsSettings{
		Account: cmp.Or(stored.GetAccount(), awsid.MadeUpAccount), HostImage: cmp.Or(stored.GetHostImage(), awsid.DefaultHostImage),
		MaxArraySize: cmp.Or(stored.GetMaxArraySize(), 10_000), MaxIdsPerCall: cmp.Or(stored.GetMaxIdsPerCall(), 100),
		MaxAttempts: cmp.Or(stored.GetMaxAttempts(), 10), MaxDependencies: cmp.Or(stored.GetMaxDependencies(), 20),
		TaskEnv: stored.GetTaskEnv(), LaunchPool: stored.GetLaunchPool(),
	}
	for _, v := range stored.GetTaskSecrets() {
		s.TaskSecrets = append(s.TaskSecrets, &volleyv1.Secret{Name: v.GetName()})
	}
	return s
}

// GetAwsSettings implements AwsService. The coordinator's server adds the URL.
func (s *awsSettingsService) GetAwsSettings(ctx context.Context, _ *volleyv1.GetAwsSettingsRequest) (*volleyv1.GetAwsSettingsResponse, error) {
	v, err := s.cache.get(ctx)
	if err != nil {
		return nil, err
	}
	who, _ := auth.FromContext(ctx)
	return &volleyv1.GetAwsSettingsResponse{Settings: v.settings, JobIdPrefix: v.jobPrefix, Caller: who.AwsKey}, nil
}

// PutAwsSettings implements AwsService.
func (s *awsSettingsService) PutAwsSettings(ctx context.Context, req *volleyv1.PutAwsSettingsRequest) (*volleyv1.PutAwsSettingsResponse, error) {
	in := req.GetSettings()
	if err := checkAwsSettings(in); err != nil {
		return nil, err
	}
	// Copy the known fields, so that unknown ones do not reach the journal.
	next := &volleyv1.AwsSettings{
		Account: in.GetAccount(), HostImage: in.GetHostImage(), MaxArraySize: in.GetMaxArraySize(), MaxIdsPerCall: in.GetMaxIdsPerCall(),
		MaxAttempts: in.GetMaxAttempts(), MaxDependencies: in.GetMaxDependencies(), LaunchPool: in.GetLaunchPool(),
	}
	for _, e := range in.GetTaskEnv() {
		next.TaskEnv = append(next.TaskEnv, &volleyv1.EnvVar{Name: e.GetName(), Value: e.GetValue()})
	}
	update, err := parseUpdateFields(next, req.GetUpdateFields())
	if err != nil {
		return nil, err
	}
	if next.TaskSecrets, err = s.sealSecrets(in.GetTaskSecrets()); err != nil {
		return nil, err
	}
	if err := doWithViews(ctx, s.engine, &journalv1.Entry{Op: &journalv1.Entry_AwsSettingsPut{AwsSettingsPut: next}}, engine.Views{Before: func(st *state.State) error {
		update.keepOthers(next, st.Aws().Settings())
		if name := in.GetLaunchPool(); name != "" && st.Pools().Get(name).Settings().GetProvider().GetEc2() == nil {
			return request.Invalid("settings.launch_pool %q: want a pool that was made with `volley pool create NAME ec2`", request.Clip(name))
		}
		return completeTaskVariables(next, st.Aws().Settings())
	}}); err != nil {
		return nil, request.ToStatus(err)
	}
	return &volleyv1.PutAwsSettingsResponse{Settings: presentAwsSettings(next)}, nil
}

// sealSecrets encrypts the secrets that have a value, and returns the others by name.
func (s *awsSettingsService) sealSecrets(secrets []*volleyv1.Secret) ([]*volleyv1.Secret, error) {
	if len(secrets) > 0 && s.secrets == nil {
		return nil, errNoSecrets
	}
	out := make([]*volleyv1.Secret, len(secrets))
	for i, v := range secrets {
		out[i] = &volleyv1.Secret{Name: v.GetName()}
		if v.GetValue() != "" {
			var err error
			if out[i].Sealed, err = s.secrets.Seal(v.GetName(), v.GetValue()); err != nil {
				return nil, request.ToStatus(err)
			}
		}
	}
	return out, nil
}

var errNoSecrets = status.Error(codes.FailedPrecondition, "this coordinator cannot store secrets")

// completeTaskVariables gives the secrets without a value the one that they had, and checks what only shows
// when old and new settings are put together.
func completeTaskVariables(next, old *volleyv1.AwsSettings) error {
	for _, v := range next.GetTaskSecrets() {
		if slices.ContainsFunc(next.GetTaskEnv(), func(e *volleyv1.EnvVar) bool { return e.GetName() == v.GetName() }) {
			return request.Invalid("settings: %s is in task_env and in task_secrets: remove one", request.Clip(v.GetName()))
		}
		if len(v.GetSealed()) > 0 {
			continue
		}
		i := slices.IndexFunc(old.GetTaskSecrets(), func(o *volleyv1.Secret) bool { return o.GetName() == v.GetName() })
		if i < 0 {
			return request.Invalid("settings.task_secrets: %s has no value, and had none before", request.Clip(v.GetName()))
		}
		v.Sealed = old.GetTaskSecrets()[i].GetSealed()
	}
	if n := proto.Size(next); n > maxAwsSettingsBytes {
		return request.Invalid("settings: task_env and task_secrets have %d bytes, at most %d are allowed", n, maxAwsSettingsBytes)
	}
	return nil
}

func checkAwsSettings(s *volleyv1.AwsSettings) error {
	if a := s.GetAccount(); a != "" && !awsAccountRE.MatchString(a) {
		return request.Invalid("settings.account %q: want 12 digits", request.Clip(a))
	}
	if name := s.GetHostImage(); name != "" && !hostImageRE.MatchString(name) {
		return request.Invalid("settings.host_image %q: want at most 255 ASCII characters without spaces", request.Clip(name))
	}
	for _, f := range []struct {
		field      string
		value, max uint64
	}{
		{"max_array_size", s.GetMaxArraySize(), maxAwsArraySize},
		{"max_ids_per_call", uint64(s.GetMaxIdsPerCall()), maxAwsIDsPerCall},
		{"max_attempts", uint64(s.GetMaxAttempts()), jobspec.MaxAttempts},
		{"max_dependencies", uint64(s.GetMaxDependencies()), jobspec.MaxDepends},
	} {
		if f.value > f.max {
			return request.Invalid("settings.%s %d: want at most %d, or 0 for the limit of AWS", f.field, f.value, f.max)
		}
	}
	if err := jobspec.CheckEnv("settings.task_", s.GetTaskEnv()); err != nil {
		return err
	}
	seen := map[string]bool{}
	for i, e := range s.GetTaskEnv() {
		if seen[e.GetName()] {
			return request.Invalid("settings.task_env[%d] %s is there twice", i, request.Clip(e.GetName()))
		}
		seen[e.GetName()] = true
	}
	var secrets []*volleyv1.Secret
	for _, v := range s.GetTaskSecrets() {
		name, _ := awsid.SecretName(v.GetName())
		secrets = append(secrets, &volleyv1.Secret{Name: name, Value: v.GetValue(), Sealed: v.GetSealed()})
	}
	if err := jobspec.CheckSecrets(&volleyv1.JobSpec{Secrets: secrets}); err != nil {
		return request.Invalid("settings.task_%s", status.Convert(err).Message())
	}
	return nil
}
