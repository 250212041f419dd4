// SPDX-License-Identifier: Apache-2.0

package api

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/internal/aws/awsid"
	"github.com/volley-batch/volley/internal/cluster/secret"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

var (
	notInVariableRE = lazyregexp.New(`[^A-Za-z0-9]+`)
	// Secrets Manager appends six random characters to the name in an ARN.
	secretSuffixRE = lazyregexp.New(`-[A-Za-z0-9]{6}$`)
)

// addTaskVariables turns the secret sources of a job of AWS Batch into secrets, and adds the variables and
// secrets of the settings that the job does not set. keeper may be nil.
func addTaskVariables(spec *volleyv1.JobSpec, view *awsView, keeper *secret.Keeper) error {
	sources := spec.GetAws().GetSecretSources()
	if len(sources)+len(view.settings.GetTaskEnv())+len(view.taskSecrets) == 0 {
		return nil
	}
	var stored, forAll []*volleyv1.Secret
	for _, s := range view.taskSecrets {
		if keeper == nil {
			return errNoSecrets
		}
		value, err := keeper.Open(s.GetName(), s.GetSealed())
		if err != nil {
			return status.Errorf(codes.FailedPrecondition, "the coordinator can no longer decrypt the secret %s: set it again with `volley aws set`", s.GetName())
		}
		name, onlyForValueFrom := awsid.SecretName(s.GetName())
		opened := &volleyv1.Secret{Name: name, Value: value}
		if stored = append(stored, opened); !onlyForValueFrom {
			forAll = append(forAll, opened)
		}
	}
	for _, source := range sources {
		if value, err := secretValue(stored, source.GetValue()); err != nil {
			failAtStart(spec, fmt.Sprintf("ResourceInitializationError: unable to pull secrets: %s: %v", request.Clip(source.GetKey()), err))
		} else {
			spec.Secrets = append(spec.Secrets, &volleyv1.Secret{Name: source.GetKey(), Value: value})
		}
	}
	spec.Aws.SecretSources = nil
	isSet := map[string]bool{}
	for _, e := range spec.GetEnv() {
		isSet[e.GetName()] = true
	}
	for _, s := range spec.GetSecrets() {
		isSet[s.GetName()] = true
	}
	for _, e := range view.settings.GetTaskEnv() {
		value := e.GetValue()
		if !awsid.RunsAsOnAws(spec) {
			value = sharding.EscapeTemplate(value)
		}
		if !isSet[e.GetName()] {
			spec.Env = append(spec.Env, &volleyv1.EnvVar{Name: e.GetName(), Value: value})
		}
	}
	// The variables of a node group replace those of the job, but not its secrets.
	for _, g := range spec.GetMultiNode().GetGroups() {
		for _, e := range g.GetEnv() {
			isSet[e.GetName()] = true
		}
	}
	spec.Secrets = append(spec.Secrets, slices.DeleteFunc(forAll, func(s *volleyv1.Secret) bool { return isSet[s.GetName()] })...)
	return nil
}

// secretValue returns the value of the stored secret that valueFrom means: a name, or the ARN of a parameter
// or a secret. Case and punctuation do not count, so /prod/db-password means PROD_DB_PASSWORD.
func secretValue(stored []*volleyv1.Secret, valueFrom string) (string, error) {
	names, jsonKey := []string{valueFrom}, ""
	// arn:aws:ssm:REGION:ACCOUNT:parameter/NAME, arn:aws:secretsmanager:REGION:ACCOUNT:secret:NAME[:KEY:STAGE:VERSION]
	if arn := strings.Split(valueFrom, ":"); len(arn) == 6 && arn[0] == "arn" {
		names = []string{strings.TrimPrefix(arn[5], "parameter/")}
	} else if len(arn) > 6 && arn[0] == "arn" {
		if names = []string{arn[6], secretSuffixRE.ReplaceAllString(arn[6], "")}; len(arn) > 7 {
			jsonKey = arn[7]
		}
	}
	for _, name := range names {
		i := slices.IndexFunc(stored, func(s *volleyv1.Secret) bool { return s.GetName() == name })
		if i < 0 {
			i = slices.IndexFunc(stored, func(s *volleyv1.Secret) bool { return variableName(s.GetName()) == variableName(name) })
		}
		if i >= 0 {
			return secretMember(stored[i], jsonKey)
		}
	}
	return "", fmt.Errorf("Volley has no secret for its valueFrom: store one with `volley aws set --value-from %s`", request.Clip(variableName(names[len(names)-1]))) //nolint:staticcheck // a name
}

func variableName(name string) string {
	return strings.ToUpper(strings.Trim(notInVariableRE.ReplaceAllString(name, "_"), "_"))
}

// secretMember returns a member of the JSON object in a secret; without a key, the whole secret.
func secretMember(s *volleyv1.Secret, key string) (string, error) {
	if key == "" {
		return s.GetValue(), nil
	}
	var members map[string]json.RawMessage
	if json.Unmarshal([]byte(s.GetValue()), &members) != nil || members[key] == nil { // the decoder's error may quote the secret
		return "", fmt.Errorf("the secret %s is not a JSON object with the key %q", s.GetName(), request.Clip(key))
	}
	value := string(members[key])
	_ = json.Unmarshal(members[key], &value) // a number stays as it is written
	return value, nil
}
