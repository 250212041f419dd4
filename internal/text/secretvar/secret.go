// SPDX-License-Identifier: Apache-2.0

package secretvar

import "github.com/volley-batch/volley/internal/text/lazyregexp"

// namePattern finds words of a name, in any case: MAX_TOKENS has none. The Python package has a copy, which a test compares.
const namePattern = shellNamePattern

var nameRE = lazyregexp.New(`(?i)` + namePattern)

// IsSecretName reports whether a variable has the name of a key, a token or a password.
func IsSecretName(name string) bool { return nameRE.MatchString(name) }

// IsSecret reports whether a variable has the name of a secret, or holds a URL with a login.
func IsSecret(name, value string) bool {
	return IsSecretName(name) || releasedValueRE.MatchString(value)
}
