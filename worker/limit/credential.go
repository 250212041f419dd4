// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// Names are compared as plainName returns them.
var (
	// credentialEndings end the names of headers and parameters that say who asks.
	credentialEndings = []string{
		"authorization", "authentication", "auth", "secret", "password", "passwd", "credential", "credentials", "jwt",
		"apikey", "accesskey", "accesskeyid", "appkey", "authkey", "consumerkey", "secretkey", "subscriptionkey",
		"accesstoken", "apitoken", "apptoken", "authtoken", "bearertoken", "jobtoken", "privatetoken", "securitytoken", "sessiontoken",
	}
	// credentialParameters count only as whole names: most other keys and tokens in a query select data.
	credentialParameters = []string{"key", "token", "idtoken", "refreshtoken", "sig", "signature", "xamzsignature", "xgoogsignature"}
	// credentialHeaderEndings count in headers, unless the name has one of otherPurposes.
	credentialHeaderEndings = []string{"key", "keyid", "token", "cookie", "session", "sessionid", "signature"}
	otherPurposes           = []string{"idempoten", "websocket", "pagetoken", "pagekey", "pagina", "next", "continuation", "cursor", "synctoken", "partition", "cache"}
)

var nameSeparators = strings.NewReplacer("-", "", "_", "", ".", "")

// plainName makes one name of api_key, apiKey and Api-Key.
func plainName(name string) string { return nameSeparators.Replace(strings.ToLower(name)) }

func hasAnySuffix(name string, endings []string) bool {
	return slices.ContainsFunc(endings, func(ending string) bool { return strings.HasSuffix(name, ending) })
}

// isCredentialHeader reports whether a header of a request says who asks.
func isCredentialHeader(name string) bool {
	name = plainName(name)
	if hasAnySuffix(name, credentialEndings) {
		return true
	}
	return hasAnySuffix(name, credentialHeaderEndings) && !slices.ContainsFunc(otherPurposes, func(word string) bool { return strings.Contains(name, word) })
}

// isCredentialParameter reports whether a parameter of a query says who asks. Page tokens and cursors do not.
func isCredentialParameter(name string) bool {
	name = plainName(name)
	return slices.Contains(credentialParameters, name) || hasAnySuffix(name, credentialEndings)
}

// credential is a secret of a request. It must not be stored, logged or sent to the coordinator.
type credential struct {
	// place is the name of a header in lower case, "?" and that of a parameter, or "@" for the user of the URL.
	place, value string
}

// listCredentials returns what a request tells its server about who asks, sorted by place.
func listCredentials(req *http.Request) (list []credential) {
	for name, values := range req.Header {
		isForTheProxy := strings.EqualFold(name, "Proxy-Authorization")
		if !isForTheProxy && isCredentialHeader(name) {
			list = append(list, credential{strings.ToLower(name), strings.Join(values, "\n")})
		}
	}
	for pair := range strings.SplitSeq(req.URL.RawQuery, "&") { // URL.Query would skip a value with a stray % or ;
		name, value, _ := strings.Cut(pair, "=")
		if isCredentialParameter(unescapeIfValid(name)) {
			list = append(list, credential{"?" + name, unescapeIfValid(value)})
		}
	}
	list = append(list, credential{"@", req.URL.User.String()})
	list = slices.DeleteFunc(list, func(c credential) bool { return c.value == "" })
	slices.SortStableFunc(list, func(a, b credential) int { return strings.Compare(a.place, b.place) })
	return list
}

func unescapeIfValid(text string) string {
	if plain, err := url.QueryUnescape(text); err == nil {
		return plain
	}
	return text
}

// credentialOf returns the SHA-256 digest of all credentials of a request in hex, or "" if it has none.
func credentialOf(req *http.Request) string { return digestCredentials(listCredentials(req)) }

func digestCredentials(list []credential) string {
	if len(list) == 0 {
		return ""
	}
	var text []byte
	for _, c := range list {
		text = fmt.Appendf(text, "%q%q", c.place, c.value)
	}
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:])
}

// minSecretBytes keeps words such as "Bearer" from being taken for secrets.
const minSecretBytes = 7

// hideCredentials removes the credentials of a request, which may be nil, from a text in which its server quotes them.
func hideCredentials(text string, req *http.Request) string {
	if req == nil {
		return text
	}
	for _, c := range listCredentials(req) {
		for word := range strings.FieldsFuncSeq(c.value, func(r rune) bool { return strings.ContainsRune(" \n;,=\"", r) }) {
			if len(word) >= minSecretBytes {
				text = strings.NewReplacer(word, "***", url.QueryEscape(word), "***").Replace(text)
			}
		}
	}
	return text
}
