// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"cmp"
	"context"
	"os"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/job/batchscript"
	"github.com/volley-batch/volley/internal/job/batchstep"
	"github.com/volley-batch/volley/internal/job/sbatch"
	"github.com/volley-batch/volley/internal/text/secretvar"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// packScriptVariables returns the secrets that carry the submitter's variables and exported functions to a script. It
// moves those values of --export there that look like keys, since options are stored in the clear. environ may be nil.
func packScriptVariables(ctx context.Context, environ []string, options batchscript.Options, worksInPlace bool) (secrets []*volleyv1.Secret, _ error) {
	if environ == nil {
		environ = os.Environ()
	}
	environ = batchstep.DropOwnVariables(environ)
	export := options["--export"]
	names := batchstep.SplitExport(cmp.Or(export, "ALL"))
	exportsAll := slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(name, "ALL") })
	if !exportsAll && !worksInPlace { // the login that counts is the node's
		environ = slices.DeleteFunc(slices.Clone(environ), func(variable string) bool {
			name, _, _ := strings.Cut(variable, "=")
			return !slices.Contains(names, name)
		})
		export = "ALL"
	}
	packed, err := sbatch.PackSubmitterEnv(ctx, environ, export)
	if err != nil {
		return nil, err
	}
	names = slices.DeleteFunc(names, func(item string) bool { return findExportedSecret(item) != nil })
	for _, item := range batchstep.SplitExport(options["--export"]) {
		if secret := findExportedSecret(item); secret != nil {
			secrets = slices.DeleteFunc(secrets, func(earlier *volleyv1.Secret) bool { return earlier.GetName() == secret.GetName() })
			secrets = append(secrets, secret)
		}
	}
	if secrets != nil {
		options["--export"] = cmp.Or(strings.Join(names, ","), "NONE")
	}
	return append(secrets, &volleyv1.Secret{Name: sbatch.EnvSecret, Value: packed}), nil
}

// findExportedSecret returns nil unless an item of --export sets a variable that looks like a key.
func findExportedSecret(item string) *volleyv1.Secret {
	for _, variable := range batchstep.ListExportedValues(item) {
		if name, value, _ := strings.Cut(variable, "="); secretvar.IsSecret(name, value) {
			return &volleyv1.Secret{Name: name, Value: value}
		}
	}
	return nil
}
