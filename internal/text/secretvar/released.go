// SPDX-License-Identifier: Apache-2.0

package secretvar

import "github.com/volley-batch/volley/internal/text/lazyregexp"

// Never change the patterns in this file: stored results and environments would be computed again.
const releasedNamePattern = `(KEYS?|TOKEN|AUTH|AUTHORIZATION|COOKIE|HEADERS|WEBHOOK|_PASS|_PWD|_PAT|_DSN|_JWT)(_|\d|$)|SECRET|PASSW|PASSPHRASE|CREDENTIAL|CONNECTION_STRING`

const shellNamePattern = releasedNamePattern + `|(JWT|NETRC|BEARER|CREDS|_PW)(_|\d|$)|^(DB|PG|SSH|SMTP)?PASS$|^(PAT|DSN)$`

var (
	shellNameRE       = lazyregexp.New(`(?i)` + shellNamePattern)
	credentialsRE     = lazyregexp.New(`(?i)://[^/\s]+@|[?&;](\w*(token|key|password)|sig)=[^&;\s]*`)
	releasedNameRE    = lazyregexp.New(`(?i)` + releasedNamePattern)
	releasedValueRE   = lazyregexp.New(`(?i)://[^/\s]+@|[?&;](\w*(token|key|password)|sig)=`)
	releasedSettingRE = lazyregexp.New(`PASS|TOKEN|SECRET|KEY|NETRC`)
)

// IsOutsideJobIdentity reports whether a variable that Volley adds to a job by itself goes under `secrets`, where a new
// value runs nothing again. It implies IsSecret.
func IsOutsideJobIdentity(name, value string) bool {
	return releasedNameRE.MatchString(name) || releasedValueRE.MatchString(value)
}

// IsOutsideBuildIdentity reports whether a setting of an installer is left out of the key of a built environment.
func IsOutsideBuildIdentity(name string) bool { return releasedSettingRE.MatchString(name) }

// WithoutSecrets returns the part of a shell's variable that counts for reuse: nothing of a secret, and a URL without
// its login and keys.
func WithoutSecrets(name, value string) string {
	if shellNameRE.MatchString(name) {
		return ""
	}
	return credentialsRE.ReplaceAllString(value, "")
}
