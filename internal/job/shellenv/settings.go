// SPDX-License-Identifier: Apache-2.0

package shellenv

import (
	"encoding/base64"
	"slices"
	"strings"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// partSeparator is in the value of Secret between the result of Seal and the settings. Both are Base64, and may be empty.
const partSeparator = "."

// AddSealed gives a job the result of Seal.
func AddSealed(spec *volleyv1.JobSpec, sealed string) {
	secret := findOrAddSecret(spec)
	secret.Value = sealed + secret.GetValue()
}

// AddSettings gives a job the variables, as NAME=VALUE, that its tasks get on any machine. Each counts for reuse.
// Call it once for a job.
func AddSettings(spec *volleyv1.JobSpec, variables []string) {
	if len(variables) == 0 {
		return
	}
	counted := ListCounted(spec)
	for _, variable := range variables {
		if name, value, _ := strings.Cut(variable, "="); !slices.Contains(counted, name) {
			spec.Env = append(spec.Env, NewDigest(name, value))
		}
	}
	findOrAddSecret(spec).Value += partSeparator + base64.StdEncoding.EncodeToString([]byte(strings.Join(variables, "\x00")))
}

// Split returns the two parts of a value of Secret: what was given to AddSealed, and to AddSettings.
func Split(value string) (sealed string, settings []string, err error) {
	sealed, encoded, hasSettings := strings.Cut(value, partSeparator)
	if !hasSettings {
		return sealed, nil, nil
	}
	packed, err := base64.StdEncoding.DecodeString(encoded)
	return sealed, strings.Split(string(packed), "\x00"), err
}

func findOrAddSecret(spec *volleyv1.JobSpec) *volleyv1.Secret {
	for _, secret := range spec.GetSecrets() {
		if secret.GetName() == Secret {
			return secret
		}
	}
	secret := &volleyv1.Secret{Name: Secret}
	spec.Secrets = append(spec.Secrets, secret)
	return secret
}
