// SPDX-License-Identifier: Apache-2.0

package remote

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/aws/aws-sdk-go-v2/credentials/ec2rolecreds"

	"github.com/volley-batch/volley/internal/data/objstore/s3store"
)

// maxExportedCABytes keeps a copy of all public CAs out of a job's secret.
const maxExportedCABytes = 32 << 10

// CredentialsSecret is the name of the secret of a job that holds a Credentials.Secret. It is
// for workers and coordinators, and no task gets it.
const CredentialsSecret = "VOLLEY_S3_CREDENTIALS" //nolint:gosec // a name

// Credentials are the key and the S3 settings of a process, for NewClient in another.
type Credentials struct {
	Secret string
	// Login is the same for credentials that renew each other. It is no secret.
	Login string
	// Expires is zero for credentials that do not, or do not say when.
	Expires time.Time
	// HasKey is false if none was found, so that requests are not signed.
	HasKey bool
	// IsOfInstance: they are those of the machine's role, from the metadata service.
	IsOfInstance bool
}

// ExportCredentials returns the credentials of this process, for a job that it submits.
func ExportCredentials(ctx context.Context) (Credentials, error) {
	s, err := findOwnSession(ctx)
	if err != nil {
		return Credentials{}, err
	}
	return exportSession(ctx, s, s.Settings)
}

// ExportWorkerCredentials is ExportCredentials for a worker that lends its own.
func ExportWorkerCredentials(ctx context.Context) (Credentials, error) {
	s, err := findOwnSession(ctx)
	if err != nil {
		return Credentials{}, err
	}
	settings := s.Settings
	settings.IsOfWorker = true
	return exportSession(ctx, s, settings)
}

// findOwnSession searches again only if the files have changed: a search may take seconds, or ask the user.
func findOwnSession(ctx context.Context) (*s3store.Session, error) {
	s, err := OwnClient().server.Session(ctx)
	if err == nil && s.HasOlderFiles() {
		return connectAsProcess(ctx, nil)
	}
	return s, err
}

func exportSession(ctx context.Context, s *s3store.Session, settings s3store.Settings) (Credentials, error) {
	out := Credentials{Login: s.Login(), HasKey: s.Signed()}
	if len(settings.CABundle) > maxExportedCABytes {
		settings.CABundle = ""
	}
	if s.Signed() {
		c, err := s.API.Options().Credentials.Retrieve(ctx)
		if err != nil {
			return Credentials{}, fmt.Errorf("get credentials for S3: %w", err)
		}
		settings.AccessKeyID = c.AccessKeyID
		settings.SecretAccessKey = c.SecretAccessKey
		settings.SessionToken = c.SessionToken
		out.IsOfInstance = c.Source == ec2rolecreds.ProviderName
		if c.CanExpire {
			out.Expires = c.Expires
		}
	}
	data, err := json.Marshal(settings) //nolint:gosec // the caller stores it as a secret
	out.Secret = string(data)
	return out, err
}

// errMalformed leaves out the cause, which would quote the credentials.
var errMalformed = errors.New("the submitter's credentials for S3 are malformed")

func parseSecret(secret string) (given s3store.Settings, _ error) {
	if json.Unmarshal([]byte(secret), &given) != nil {
		return s3store.Settings{}, errMalformed
	}
	return given, nil
}

// CheckRenewal refuses a secret that is malformed, or has no key.
func CheckRenewal(secret string) error {
	given, err := parseSecret(secret)
	if err == nil && given.AccessKeyID == "" {
		return errors.New("the submitter's credentials for S3 have no key")
	}
	return err
}

func connectWithSecret(ctx context.Context, secret string) (*s3store.Session, error) {
	given, err := parseSecret(secret)
	if err != nil {
		return nil, err
	}
	return s3store.NewSession(ctx, s3store.Config{}, &given)
}
