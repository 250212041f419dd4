// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"crypto/rand"
	"encoding/base64"

	"github.com/volley-batch/volley/internal/cluster/secret"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// NewAwsKeyID returns a random id of an access key. It has the length and alphabet of those of AWS, and another
// prefix, so that people and scanners can tell them apart.
func NewAwsKeyID() string { return "VKIA" + rand.Text()[:16] }

// SealAwsSecret encrypts the secret of an imported key, for AwsKey.sealed_secret.
func SealAwsSecret(keeper *secret.Keeper, keyID, value string) ([]byte, error) {
	return keeper.Seal(awsSecretName(keyID), value)
}

// awsSecretName has spaces, so no secret of a job can have that name.
func awsSecretName(keyID string) string { return "volley AWS secret access key v1 " + keyID }

// AwsSecret returns the secret of an access key. Unless the key was imported, that is 40 characters that need no
// quotes, derived from the key that all coordinators of a cluster share, so it is in no journal or backup.
func AwsSecret(keeper *secret.Keeper, key *volleyv1.AwsKey) (string, error) {
	if sealed := key.GetSealedSecret(); len(sealed) > 0 {
		return keeper.Open(awsSecretName(key.GetId()), sealed)
	}
	b, err := keeper.Derive(awsSecretName(key.GetId()))
	if err != nil {
		return "", err
	}
	return base64.RawStdEncoding.EncodeToString(b[:30]), nil
}
