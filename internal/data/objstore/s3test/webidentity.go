// SPDX-License-Identifier: Apache-2.0

package s3test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
)

// WebIdentityToken is what UseWebIdentity puts into the token file, and RoleKey the access key that its STS
// gives out.
const (
	WebIdentityToken = "a-made-up-token" //nolint:gosec // for tests
	RoleKey          = "of-the-role"
)

// UseWebIdentity gives the test process a web identity as its only credentials, as a pod on EKS has, and
// starts an STS for it. tokens returns the token of each request that this STS has got so far.
func UseWebIdentity(tb testing.TB) (tokens func() []string) {
	tb.Helper()
	var (
		mu   sync.Mutex
		seen []string
	)
	sts := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		seen = append(seen, r.FormValue("WebIdentityToken")) //nolint:gosec // only the test calls
		fmt.Fprintf(w, `<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials>
			<AccessKeyId>%s</AccessKeyId><SecretAccessKey>made up</SecretAccessKey><SessionToken>session</SessionToken>
			<Expiration>2200-01-01T00:00:00Z</Expiration>
			</Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>`, RoleKey)
	}))
	tb.Cleanup(sts.Close)
	file := filepath.Join(tb.TempDir(), "token")
	if err := os.WriteFile(file, []byte(WebIdentityToken), 0o600); err != nil {
		tb.Fatal(err)
	}
	for name, value := range map[string]string{
		"AWS_WEB_IDENTITY_TOKEN_FILE": file, "AWS_ROLE_ARN": "arn:aws:iam::123456789012:role/worker",
		"AWS_ENDPOINT_URL": sts.URL, "AWS_ENDPOINT_URL_STS": sts.URL, "AWS_IGNORE_CONFIGURED_ENDPOINT_URLS": "false",
		"AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": "", "AWS_PROFILE": "",
		"AWS_CONFIG_FILE": os.DevNull, "AWS_SHARED_CREDENTIALS_FILE": os.DevNull, "AWS_EC2_METADATA_DISABLED": "true",
	} {
		tb.Setenv(name, value)
	}
	return func() []string {
		mu.Lock()
		defer mu.Unlock()
		return slices.Clone(seen)
	}
}
