// SPDX-License-Identifier: Apache-2.0

package project

import (
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

var credentialFolders = []string{".ssh", ".aws", ".azure", ".kube", ".docker", ".gnupg", "gcloud", "secrets", ".secrets"}

// secretNames are patterns for the names of files with credentials, in lower case.
var secretNames = []string{
	"*.env", ".envrc", "*netrc", ".npmrc", ".pypirc", ".pgpass", ".htpasswd", "*.pem", "*.key", "*.p12", "*.pfx", "*.jks", "*.tfvars", "*.tfstate", "id_rsa*", "id_ed25519*", "kaggle.json", "kubeconfig",
	"*secret*", "*credential*", "*password*", "*api?key*", "*apikey*", "*service?account*", "token", "token.*", "*[^a-z]token", "*[^a-z]token.*",
}

// secretNameTexts has for each of secretNames its longest text without a wildcard. To look for that first is ten times as
// fast as to match the pattern, which is done for every file of a project.
var secretNameTexts = sync.OnceValue(func() (texts []string) {
	for _, pattern := range secretNames {
		plain := strings.FieldsFunc(strings.ReplaceAll(pattern, "[^a-z]", "?"), func(r rune) bool { return r == '*' || r == '?' })
		texts = append(texts, slices.MaxFunc(plain, func(a, b string) int { return len(a) - len(b) }))
	}
	return texts
})

// HasSecretName reports whether a relative path is named like a file with credentials.
func HasSecretName(name string) bool {
	base := ""
	for base = range strings.SplitSeq(strings.ToLower(name), "/") {
		if slices.Contains(credentialFolders, base) {
			return true
		}
	}
	for i, text := range secretNameTexts() {
		if !strings.Contains(base, text) {
			continue
		}
		if ok, _ := filepath.Match(secretNames[i], base); ok { // the patterns are valid
			return true
		}
	}
	return IsDotenv(base)
}

// pythonRE matches the library and the interpreter of a Python, wherever it is installed.
var pythonRE = lazyregexp.New(`/lib/python|/bin/python[.\d]*t?$`)

// IsMachinePath reports whether a path outside the project belongs to the system, to Python, to a cache or to credentials that are renewed.
func IsMachinePath(abs string) bool {
	return IsSystemPath(abs) || pythonRE.MatchString(abs) || slices.ContainsFunc(strings.Split(abs, "/"), func(element string) bool {
		return slices.Contains(credentialFolders, element) || slices.Contains([]string{".cache", "Caches", ".triton"}, element) || strings.HasPrefix(element, "torchinductor_")
	})
}
