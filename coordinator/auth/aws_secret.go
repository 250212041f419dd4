// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"crypto/rand"
	"encoding/base64"

	"github.com/volley-batch/volley/internal/secret"
)

// NewAwsKeyID returns a random id of an access key. It has the length and alphabet of those of AWS, and another
// prefix, so that people and scanners can tell them apart.
func NewAwsKeyID() string { return "VKIA" + rand.Text()[:16] }

// AwsSecret returns the secret of an access key: 40 characters that need no quotes. It is derived from the key
// that all coordinators of a cluster share, so it is in no journal or backup.
func AwsSecret(keeper *secret.Keeper, keyID string) (string, error) {
	b, err := keeper.Derive("volley AWS secret access key v1 " + keyID)
	if err != nil {
		return "", err
	}
	return base64.RawStdEncoding.EncodeToString(b[:30]), nil
}
