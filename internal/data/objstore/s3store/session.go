// SPDX-License-Identifier: Apache-2.0

package s3store

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go/logging"
)

// Session is a client of the SDK with the settings and credentials that were found at one time.
type Session struct {
	API      *s3.Client
	Settings Settings // with the first key: the SDK renews those that say when they expire
	// credentials says which are used, for errors.
	credentials string
	files       sharedFiles // as they were before the search
}

// NewSession makes every S3 client of Volley. It goes by given, which another process has found. If that is nil,
// it goes by c, the environment and the profile.
func NewSession(ctx context.Context, c Config, given *Settings) (*Session, error) {
	files := readSharedFiles()
	loaded, settings, err := loadSettings(ctx, c, files, given)
	if err != nil {
		return nil, fmt.Errorf("read the AWS configuration: %w", err)
	}
	s := &Session{Settings: settings, files: files}
	giver := "the submitter"
	if settings.IsOfWorker {
		giver = "the worker"
	}
	found, err := loaded.Credentials.Retrieve(ctx)
	switch {
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case err == nil && given != nil:
		s.credentials = giver + "'s access key " + found.AccessKeyID + " was used"
	case err == nil:
		s.credentials = "the access key " + found.AccessKeyID + " was used"
	case given != nil:
		s.credentials = giver + " had no credentials"
	case strings.Contains(err.Error(), "EC2 IMDS"): // the last place where the SDK looks
		s.credentials = "no credentials were found: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE"
	default:
		s.credentials = "no credentials were found: " + err.Error()
	}
	if err != nil {
		loaded.Credentials, found = aws.AnonymousCredentials{}, aws.Credentials{}
	}
	s.Settings.AccessKeyID, s.Settings.SecretAccessKey, s.Settings.SessionToken = found.AccessKeyID, found.SecretAccessKey, found.SessionToken
	s.API = s3.NewFromConfig(loaded, s.Settings.applyTo, adaptToEndpoint, s3.WithAPIOptions(addRegionReader), func(o *s3.Options) {
		o.Retryer, o.RetryMaxAttempts = newRetryer(), max(attempts, o.RetryMaxAttempts)
		o.Logger = logging.Nop{} // it would write a line to stderr for every object without a checksum
	})
	return s, nil
}

// Signed reports whether credentials were found.
func (s *Session) Signed() bool { return s.Settings.AccessKeyID != "" }

// HasOlderFiles reports whether ~/.aws/config or ~/.aws/credentials has changed since the session was made.
func (s *Session) HasOlderFiles() bool { return s.files != readSharedFiles() }

// Login returns a name for where the process has found its credentials, and for which server. It stays when they are
// renewed, and tells nothing of them.
func (s *Session) Login() string {
	prefix := ""
	source := os.Getenv("AWS_ACCESS_KEY_ID")
	if s.Settings.SessionToken != "" {
		prefix = temporaryPrefix
		source = strconv.FormatBool(source != "") // each session has another key
	}
	sum := sha256.Sum256([]byte(s.Settings.Endpoint + "\x00" + currentProfile() + "\x00" + source))
	return prefix + hex.EncodeToString(sum[:16])
}

const temporaryPrefix = "temporary-"

// IsTemporaryLogin reports whether a result of Session.Login is that of credentials with a session token.
func IsTemporaryLogin(login string) bool { return strings.HasPrefix(login, temporaryPrefix) }

func loadSettings(ctx context.Context, c Config, files sharedFiles, given *Settings) (loaded aws.Config, settings Settings, err error) {
	profile := files.parseProfile()
	var onlyCAs, moreCAs []byte // in place of the system's, and beside them
	if path := cmp.Or(os.Getenv("AWS_CA_BUNDLE"), profile["ca_bundle"]); path == "" {
		moreCAs, _ = os.ReadFile(os.Getenv("REQUESTS_CA_BUNDLE")) // mostly set for other programs, so it breaks nothing
	} else if onlyCAs, err = os.ReadFile(expandHome(path)); err != nil {
		return loaded, settings, fmt.Errorf("AWS_CA_BUNDLE or ca_bundle: %w", err)
	}
	if given != nil {
		c.Region, c.Credentials = given.Region, credentials.NewStaticCredentialsProvider(given.AccessKeyID, given.SecretAccessKey, given.SessionToken)
		moreCAs = append(moreCAs, "\n"+given.CABundle...)
	}
	loaded, err = files.loadSDKConfig(ctx, func(o *config.LoadOptions) error {
		o.HTTPClient, o.Region, o.Credentials = newHTTPClient(c.Stall, bytes.TrimSpace(moreCAs)), c.Region, c.Credentials
		o.DefaultRegion = "us-east-1" // other servers take this for "no region", and AWS answers with the right one
		if onlyCAs != nil {
			o.CustomCABundle = bytes.NewReader(onlyCAs)
		}
		return nil
	})
	switch {
	case errors.Is(err, config.AssumeRoleTokenProviderNotSetError{}):
		return loaded, settings, errors.New(`the profile needs an MFA code: run eval "$(aws configure export-credentials --format env)" first`)
	case err != nil:
		return loaded, settings, err
	case given != nil:
		return loaded, *given, nil
	}
	settings, err = newSettings(c, loaded, profile)
	settings.CABundle = string(onlyCAs) + string(moreCAs)
	if strings.Contains(normalizeSharedFile(files[0]), "awscli_plugin_endpoint") { // the command line ignores the setting without this plugin
		settings.Endpoint = cmp.Or(settings.Endpoint, profile["s3.endpoint_url"])
	}
	return loaded, settings, err
}
