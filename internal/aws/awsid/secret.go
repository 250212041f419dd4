// SPDX-License-Identifier: Apache-2.0

package awsid

import "strings"

// ValueFromPrefix begins the name of a secret in AwsSettings.task_secrets that is no variable of every job:
// only the jobs that name it in a valueFrom get it.
const ValueFromPrefix = "/"

// SecretName returns the name of a secret of the settings without ValueFromPrefix, and whether it had that.
func SecretName(stored string) (name string, onlyForValueFrom bool) {
	return strings.CutPrefix(stored, ValueFromPrefix)
}
