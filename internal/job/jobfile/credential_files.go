// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/volley-batch/volley/internal/job/project"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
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

// hasSecretName reports whether a relative path is named like a file with credentials.
func hasSecretName(name string) bool {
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
	return project.IsDotenv(base)
}

// holdsSecret reports whether a file has the value of one of the job's secrets.
func holdsSecret(spec *volleyv1.JobSpec, abs string, info fs.FileInfo) bool {
	return len(spec.GetSecrets()) > 0 && info.Mode().IsRegular() && info.Size() <= maxSecretFileBytes && secretIn(spec.GetSecrets(), abs) != ""
}

// IsCredentialFile reports whether a relative path is named like a file with credentials, and not like a program.
func IsCredentialFile(name string) bool {
	isProgram := filepath.Ext(name) != "" && project.IsProgram(name, 0)
	return !isProgram && hasSecretName(name)
}
