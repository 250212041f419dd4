// SPDX-License-Identifier: Apache-2.0

package api

import (
	"fmt"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/reflect/protoreflect"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	maxSecrets = 64
	// maxSecret is the most bytes that fit into one environment variable.
	maxSecret = 96 << 10
)

func checkSecrets(spec *volleyv1.JobSpec) error {
	if n := len(spec.GetSecrets()); n > maxSecrets {
		return invalid("secrets has %d entries, at most %d are allowed", n, maxSecrets)
	}
	names := map[string]string{}
	for _, e := range spec.GetEnv() {
		names[e.GetName()] = "env"
	}
	for n, v := range spec.GetSecrets() {
		if err := checkVariable(fmt.Sprintf("secrets[%d]", n), v.GetName()); err != nil {
			return err
		}
		switch other := names[v.GetName()]; {
		case other != "":
			return invalid("secrets[%d] %s is in %s already", n, clip(v.GetName()), other)
		case strings.Contains(v.GetValue(), "\x00"):
			return invalid("secrets[%d] %s has a NUL byte, which an environment variable cannot hold", n, clip(v.GetName()))
		case len(v.GetValue()) > maxSecret:
			return invalid("secrets[%d] %s has %d bytes, at most %d are allowed", n, clip(v.GetName()), len(v.GetValue()), maxSecret)
		case len(v.GetSealed()) > 0:
			// Otherwise anyone who has seen a journal could submit a job that prints
			// its secrets.
			return invalid("secrets[%d] %s: sealed is set by the coordinator only", n, clip(v.GetName()))
		}
		names[v.GetName()] = "secrets"
	}
	return nil
}

// encryptSecrets encrypts the secrets of a job that is about to be journaled, and removes their
// values.
func (s *submitter) encryptSecrets(spec *volleyv1.JobSpec) error {
	if len(spec.GetSecrets()) > 0 && s.secrets == nil {
		return status.Error(codes.FailedPrecondition, "this coordinator cannot store secrets")
	}
	for _, v := range spec.GetSecrets() {
		sealed, err := s.secrets.Seal(v.GetName(), v.GetValue())
		if err != nil {
			return status.Error(codes.Internal, err.Error())
		}
		v.Value, v.Sealed = "", sealed
	}
	return nil
}

// withoutSecrets returns the spec for responses: its secrets have names only.
func withoutSecrets(spec *volleyv1.JobSpec) *volleyv1.JobSpec {
	if len(spec.GetSecrets()) == 0 {
		return spec
	}
	// Not a clone: a spec may have a manifest of megabytes.
	out := &volleyv1.JobSpec{}
	m := out.ProtoReflect()
	spec.ProtoReflect().Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		m.Set(f, v)
		return true
	})
	out.Secrets = nil
	for _, v := range spec.GetSecrets() {
		out.Secrets = append(out.Secrets, &volleyv1.Secret{Name: v.GetName()})
	}
	return out
}
