// SPDX-License-Identifier: Apache-2.0

package taskproxy

import (
	"cmp"
	"embed"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
)

const (
	// wgetVariable names the settings that wget reads before the user's. With GnuTLS it heeds none of bundleVariables.
	// So a job that sets this variable itself needs `wget --ca-certificate "$SSL_CERT_FILE"`.
	wgetVariable = "SYSTEM_WGETRC"
	nodeVariable = "NODE_OPTIONS"
	// hostsVariable has the patterns of the job's hosts, for volley_proxy_hook.py.
	hostsVariable = "VOLLEY_PROXY_HOSTS"
)

//go:embed node_proxy.cjs
var nodeScript []byte

//go:embed *.py
var pythonHook embed.FS

// writePythonHook makes f a folder for PYTHONPATH.
func writePythonHook(f folder, authority []byte) error {
	err := f.writeNamedFile("authority.pem", authority)
	entries, _ := pythonHook.ReadDir(".") // they are in the program
	for _, e := range entries {
		content, _ := pythonHook.ReadFile(e.Name())
		err = errors.Join(err, f.writeNamedFile(e.Name(), content))
	}
	return errors.Join(err, os.Chmod(string(f), 0o755)) //nolint:gosec // Python lists it, and it has no secret
}

// ownVariables returns the values of the task's variables on which its files depend.
func ownVariables(t *Task) (values []string) {
	for _, name := range append([]string{rootDirsVariable, wgetVariable, nodeVariable}, bundleVariables...) {
		values = append(values, t.getenv(name))
	}
	return values
}

// writeClientFiles returns the variables by which clients trust their former roots and the authority, and by which
// Node heeds a proxy.
func writeClientFiles(f folder, t *Task, former roots, authority []byte) (map[string]string, error) {
	common, err := f.writeFile(".pem", slices.Concat(former.all, authority))
	if err != nil {
		return nil, err
	}
	wgetSettings, err := f.writeFile(".wgetrc", fmt.Appendf(readFile(t, "/etc/wgetrc"), "\nca_certificate = %s\n", common))
	if err != nil {
		return nil, err
	}
	script, err := f.writeFile(".cjs", nodeScript)
	if err != nil {
		return nil, err
	}
	script = strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(script)
	variables := map[string]string{
		// The task's own file is not copied: the worker follows links that the task could not, as to another job's input.
		wgetVariable: cmp.Or(t.getenv(wgetVariable), wgetSettings),
		nodeVariable: strings.TrimSpace(`--require "` + script + `" ` + t.getenv(nodeVariable)),
	}
	for _, name := range bundleVariables {
		variables[name] = common
	}
	for name, certificates := range former.named {
		path, err := f.writeFile(".pem", slices.Concat(certificates, authority))
		if err != nil {
			return nil, err
		}
		variables[name] = path
	}
	return variables, nil
}
